#!/bin/bash
# A function that returns its label, its secret, and the result of its nested call.
# It uses only builtins, so it starts fast, and is small enough to store once for each function.

# request METHOD HOST:PORT PATH [BODY] sets body and id from the response.
request() {
	local line length=0
	exec 3<>"/dev/tcp/${2%:*}/${2##*:}" || exit
	printf '%s %s HTTP/1.0\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s' "$1" "$3" "$2" "${#4}" "$4" >&3
	read -r line <&3 || exit # the status line
	while read -r line <&3 && line=${line%$'\r'} && [[ $line ]]; do
		case ${line,,} in
		content-length:*) length=${line#* } ;;
		lambda-runtime-aws-request-id:*) id=${line#* } ;;
		esac
	done
	read -r -N "$length" body <&3
	exec 3>&-
}

calls=${RUBATO_CALLS_URL#http://}
address=${calls%%/*}
while request GET "$AWS_LAMBDA_RUNTIME_API" /2018-06-01/runtime/invocation/next; do
	call=$id
	body=
	if [[ $CALLEE ]]; then
		request POST "$address" "${calls#"$address"}/v1/functions/$CALLEE/invoke" '{}'
	fi
	request POST "$AWS_LAMBDA_RUNTIME_API" "/2018-06-01/runtime/invocation/$call/response" "$LABEL($SECRET)$body"
done

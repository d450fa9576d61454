# Stand-ins for the programs with which docs/guides/servers.md reaches machines. Each machine is the
# directory hosts/ADDRESS.

scp() { # FILE... root@ADDRESS:/etc/rubato/
  local target=${!#}
  local to=${target#root@}
  mkdir -p "hosts/${to/:/}"
  cp -t "hosts/${to/:/}" -- "${@:1:$#-1}"
}

ssh() ( # root@ADDRESS COMMAND
  root=$PWD/hosts/${1#root@}
  eval "${2//\/var\/lib/$root/var/lib}"
)

systemctl() {
  [ "$1" != enable ] || return 0
  if [ -f "$root/pid" ]; then
    kill "-${signal:-TERM}" "$(cat "$root/pid")"
    flock "$root/pid" rm "$root/pid"
  fi
  [ "$1" = restart ] || return 0
  exec 9>"$root/pid" # locked while the daemon runs
  flock 9
  rubato site -c "$root/etc/rubato/site.yaml" --dir "$root/var/lib/rubato" >>"$root.log" 2>&1 &
  echo $! >&9
}

destroy() { # ADDRESS
  signal=KILL ssh "root@$1" 'systemctl stop rubato && mv /var/lib/rubato /var/lib/lost'
}

retry() { until eval "$1"; do sleep 1; done; }

fill() {
  retry 'rubato deploy --example wordcount --anywhere=false'
  echo precious >object
  retry 'rubato put kept object'
}

# The cluster has what fill has stored, and accepts calls and changes.
intact() {
  . rubato-cluster/client.env
  retry 'rubato get kept | grep precious'
  retry 'rubato limit wordcount 9'
  retry 'rubato invoke wordcount --input kept'
  retry 'rubato invoke wordcount --input kept --async'
}

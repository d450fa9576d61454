// This function runs one S3 operation with the SDK for Go. The type s3Request in s3sdk_test.go describes the event and
// the result.
package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"

	"github.com/aws/aws-lambda-go/lambda"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/feature/s3/manager"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

type event struct {
	Endpoint, KeyID, Secret, Op string
	Params                      json.RawMessage
	Content                     *struct {
		Pattern string
		Size    int
	}
}

type result = map[string]any

func main() { lambda.Start(handle) }

func handle(ctx context.Context, e event) (result, error) {
	client := s3.New(s3.Options{
		BaseEndpoint: &e.Endpoint, Region: "us-east-1", UsePathStyle: true, RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider(e.KeyID, e.Secret, ""), HTTPClient: http.DefaultClient,
		// These are the defaults of config.LoadDefaultConfig.
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenSupported,
		ResponseChecksumValidation: aws.ResponseChecksumValidationWhenSupported,
	})
	var body io.Reader
	if c := e.Content; c != nil {
		body = bytes.NewReader(bytes.Repeat([]byte(c.Pattern), c.Size/len(c.Pattern)+1)[:c.Size])
	}
	out, err := run(ctx, client, e, body)
	var response *smithyhttp.ResponseError
	var api smithy.APIError
	if errors.As(err, &response) && errors.As(err, &api) {
		return result{"Status": response.HTTPStatusCode(), "Code": api.ErrorCode()}, nil
	}
	return out, err
}

func run(ctx context.Context, client *s3.Client, e event, body io.Reader) (result, error) {
	var get s3.GetObjectInput
	if err := json.Unmarshal(e.Params, &get); err != nil {
		return nil, err
	}
	put := s3.PutObjectInput{Bucket: get.Bucket, Key: get.Key, Body: body}
	switch e.Op {
	case "Upload":
		_, err := manager.NewUploader(client).Upload(ctx, &put)
		return result{}, err
	case "Download":
		var file manager.WriteAtBuffer
		_, err := manager.NewDownloader(client).Download(ctx, &file, &get, func(d *manager.Downloader) {
			d.PartSize = 1 << 20
		})
		return result{"Body": digest(file.Bytes())}, err
	case "Presigned":
		signer := s3.NewPresignClient(client)
		signed, err := signer.PresignGetObject(ctx, &get)
		if put.Body = nil; body != nil {
			signed, err = signer.PresignPutObject(ctx, &put)
		}
		if err != nil {
			return nil, err
		}
		return fetch(signed.Method, signed.URL, signed.SignedHeader, body)
	}
	return call(ctx, reflect.ValueOf(client).MethodByName(e.Op), e.Params, body)
}

// call calls a method of the client.
func call(ctx context.Context, method reflect.Value, params []byte, body io.Reader) (out result, err error) {
	input := reflect.New(method.Type().In(1).Elem())
	if err := json.Unmarshal(params, input.Interface()); err != nil {
		return nil, err
	}
	if body != nil {
		input.Elem().FieldByName("Body").Set(reflect.ValueOf(body))
	}
	returned := method.Call([]reflect.Value{reflect.ValueOf(ctx), input})
	if err, failed := returned[1].Interface().(error); failed {
		return nil, err
	}
	text, err := json.Marshal(returned[0].Interface())
	if err = errors.Join(err, json.Unmarshal(text, &out)); err != nil {
		return nil, err
	}
	if object, ok := returned[0].Interface().(*s3.GetObjectOutput); ok {
		out["Body"], err = readDigest(object.Body)
	}
	return out, err
}

func fetch(method, url string, header http.Header, body io.Reader) (result, error) {
	request, err := http.NewRequest(method, url, body)
	if err != nil {
		return nil, err
	}
	request.Header = header
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	sum, err := readDigest(response.Body)
	if response.StatusCode >= 300 {
		return result{"Status": response.StatusCode}, err
	}
	h := response.Header
	return result{"Body": sum, "ETag": h.Get("ETag"), "ContentType": h.Get("Content-Type")}, err
}

func readDigest(body io.ReadCloser) (string, error) {
	data, err := io.ReadAll(body)
	return digest(data), errors.Join(err, body.Close())
}

func digest(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

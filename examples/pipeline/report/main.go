// Step 3: counts the requests of anonymous/NAME by status, and writes the counts to reports/NAME.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"log"
	"strings"

	"github.com/aws/aws-lambda-go/events"
	"github.com/aws/aws-lambda-go/lambda"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

func main() {
	cfg, err := config.LoadDefaultConfig(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	client := s3.NewFromConfig(cfg, func(o *s3.Options) { o.UsePathStyle = true })
	lambda.Start(func(ctx context.Context, event events.S3Event) error {
		for _, record := range event.Records {
			if err := report(ctx, client, record.S3.Bucket.Name, record.S3.Object.URLDecodedKey); err != nil {
				return err
			}
		}
		return nil
	})
}

func report(ctx context.Context, client *s3.Client, bucket, key string) error {
	object, err := client.GetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: &key})
	if err != nil {
		return err
	}
	defer func() { _ = object.Body.Close() }()
	counts := map[string]int{}
	for lines := json.NewDecoder(object.Body); lines.More(); {
		var request struct{ Status string }
		if err := lines.Decode(&request); err != nil {
			return err
		}
		counts[request.Status]++
	}
	text, err := json.Marshal(counts)
	if err != nil {
		return err
	}
	key = "reports/" + strings.TrimPrefix(key, "anonymous/")
	body := bytes.NewReader(append(text, '\n'))
	_, err = client.PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: body})
	return err
}

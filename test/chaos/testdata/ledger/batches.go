package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/aws/aws-lambda-go/lambdacontext"
)

// event is that of a source. A message is "KEY:NUMBER:MILLISECONDS", and poison if that time is negative.
type event struct {
	Records []struct{ Data string }             `json:"Records"`
	Kafka   map[string][]struct{ Value []byte } `json:"records"`
}

// recordBatches returns the handler for sources. A call runs as long as its slowest message says.
func recordBatches(file *os.File, home string) func(context.Context, event) error {
	return func(ctx context.Context, e event) error {
		var messages []string
		for _, r := range e.Records {
			messages = append(messages, r.Data)
		}
		for _, partition := range e.Kafka {
			for _, r := range partition {
				messages = append(messages, string(r.Value))
			}
		}
		call, _ := lambdacontext.FromContext(ctx)
		write := func(what string, rest ...string) error {
			_, err := fmt.Fprintln(file, what, call.AwsRequestID, os.Getpid(), time.Now().UnixNano(), strings.Join(rest, " "))
			return err
		}
		if err := write("begin", append([]string{home}, messages...)...); err != nil {
			return err
		}
		longest := 0
		for _, m := range messages {
			var key, number, ms int
			if _, err := fmt.Sscanf(m, "%d:%d:%d", &key, &number, &ms); err != nil || ms < 0 {
				return errors.Join(fmt.Errorf("bad message %q", m), write("failed"))
			}
			longest = max(longest, ms)
		}
		time.Sleep(time.Duration(longest) * time.Millisecond)
		return write("handled")
	}
}

package e2e

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// modelClient runs one operation with OpenAI's API at the URL base:
//
//	list          returns the models' names
//	chat, stream  return a completion of five tokens
//	cancel        returns the first token of an endless stream, and disconnects
//	embed         returns the length of an embedding
//
// An error has the response's status and message.
type modelClient func(base, operation, model string) (string, error)

// plainClient is a modelClient that needs no other software.
func plainClient(base, operation, model string) (string, error) {
	method, path := http.MethodPost, "/chat/completions"
	fields := `"messages": [{"role": "user", "content": "hi"}], "max_tokens": 5`
	switch operation {
	case "list":
		method, path = http.MethodGet, "/models"
	case "embed":
		path, fields = "/embeddings", `"input": "hi"`
	case "stream":
		fields += `, "stream": true`
	case "cancel":
		fields += `0000000, "stream": true`
	}
	req, err := http.NewRequest(method, base+path, strings.NewReader(fmt.Sprintf(`{"model": %q, %s}`, model, fields)))
	if err != nil {
		return "", err
	}
	resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		body, _ := io.ReadAll(resp.Body) // the status is the error
		return "", fmt.Errorf("%d %s", resp.StatusCode, body)
	}
	var text string
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() && (operation != "cancel" || text == "") {
		text += textOf(strings.TrimPrefix(lines.Text(), "data:"))
	}
	return strings.TrimSpace(text), lines.Err()
}

// textOf returns what a modelClient takes from a response or a chunk.
func textOf(line string) (text string) {
	var doc struct {
		Choices []struct{ Message, Delta struct{ Content string } }
		Data    []struct {
			ID        string
			Embedding []float64
		}
	}
	_ = json.Unmarshal([]byte(line), &doc) // streams have empty lines and "[DONE]"
	for _, c := range doc.Choices {
		text += c.Message.Content + c.Delta.Content
	}
	for _, d := range doc.Data {
		if text += " " + d.ID; d.Embedding != nil {
			text += fmt.Sprint(len(d.Embedding))
		}
	}
	return text
}

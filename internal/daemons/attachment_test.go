package daemons

import (
	"reflect"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// attachments reads servers that are separated by spaces.
func attachments(text string) ([]Attachment, error) {
	var list []Attachment
	for s := range strings.FieldsSeq(text) {
		var a Attachment
		if err := a.UnmarshalText([]byte(s)); err != nil {
			return nil, err
		}
		list = append(list, a)
	}
	return NameAttachments(list, "here")
}

func TestAttachmentsAreReadAndNamed(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]Attachment{
		"GPU1":                        {URL: "http://gpu1:11434", Name: "gpu1-11434"},
		"http://10.0.0.5:8000/v1/":    {URL: "http://10.0.0.5:8000", Name: "10-0-0-5-8000"},
		"https://llm.example.org/big": {URL: "https://llm.example.org/big", Name: "llm-example-org-443-big"},
		"[::1]:1,memory=1.5GiB":       {URL: "http://[::1]:1", Name: "here-1", MemoryMB: 1536},
		"gpu1,memory=512mb,parallel=4,key-file=k,name=big,alias=a=b:7b": {
			URL: "http://gpu1:11434", Name: "big", APIKeyFile: "k", MemoryMB: 512, Parallel: 4, Aliases: []string{"a=b:7b"},
		},
	} {
		if got, err := attachments(text); err != nil || !reflect.DeepEqual(got[0], want) {
			t.Errorf("%s: got %+v, %v", text, got, err)
		}
	}
	long := strings.Repeat("x.", api.MaxNameLen)
	if got, err := attachments(long + "a " + long + "b"); err != nil {
		t.Errorf("long addresses: %+v, %v", got, err)
	}
}

func TestWrongAttachmentsAreExplainedWithoutKeys(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"gpu1 http://GPU1:11434/v1,name=b": "named twice", "localhost 127.0.0.1": "named twice",
		"http://a http://a:80": "named twice", "a,name=x b,name=x": "two servers have the name x",
		"a,name=X": `name "X"`, "ftp://a": "want an HTTP address", "a,b": "name each server separately",
		"a,memory=24": "with a unit", "a,parallel=0": "parallel: want 1-", "a,key-file=": "want a file",
		"a,key=secret": "key-file=FILE", "a,secret": "after a comma", "http://u:secret@a": "without credentials",
		strings.Repeat("a ", maxAttachments+1): "want at most",
	} {
		_, err := attachments(text)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

// Whatever is accepted can configure a node.
func FuzzAttachments(f *testing.F) {
	f.Add("gpu1,memory=24GB,parallel=4,key-file=k https://[::1]/a/v1,name=b")
	f.Fuzz(func(t *testing.T, text string) {
		list, err := attachments(text)
		if err != nil {
			return
		}
		for _, a := range list {
			if api.CheckName("node", a.Name) != nil || a.MemoryMB < 0 || a.Parallel < 0 {
				t.Errorf("%q: accepted as %+v", text, a)
			}
		}
	})
}

package catalogcache

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// encode writes the content as the JSON of a snapshot, one item at a time. A large catalog in one buffer would take
// several times its size in memory, and copying that buffer can pause the whole process.
func (x *Index) encode(w io.Writer) (bytes int, err error) {
	var functions []*api.Function
	var publishedIDs []string
	published, version := map[string]api.Published{}, 1
	for id := range x.functionIDs.each("", "") {
		f, exists := x.functions.Load(id)
		if !exists {
			continue
		}
		functions = append(functions, f.(*api.Function))
		version = max(version, fileVersionOf(f.(*api.Function)))
		if p := x.Published(id); !p.Empty() {
			publishedIDs = append(publishedIDs, id)
			published[id] = p
		}
	}
	resources := slices.Collect(x.EachResource("", ""))
	version = max(version, fileVersionOfRest(published, resources))

	out := &jsonWriter{w: bufio.NewWriterSize(w, 1<<16)}
	out.text(fmt.Sprintf(`{"version":%d,"functions":[`, version))
	for i, f := range functions {
		out.item(i, f)
	}
	out.text(`],"published":{`)
	for i, id := range publishedIDs {
		out.item(i, id)
		out.text(":")
		out.item(0, published[id])
	}
	out.text(`},"policy":`)
	out.item(0, *x.settings.Load())
	out.text(`,"resources":[`)
	for i, r := range resources {
		out.item(i, r)
	}
	out.text("]}")
	if out.err != nil {
		return 0, out.err
	}
	return out.bytes, out.w.Flush()
}

// fileVersionOf returns the lowest version of the file whose schedulers can run a function.
func fileVersionOf(f *api.Function) int {
	if f.HasZonePattern() {
		return max(catalog.RunsFrom(f), catalog.PatternVersion)
	}
	return catalog.RunsFrom(f)
}

// fileVersionOfRest is fileVersionOf for published versions, controls and resources.
func fileVersionOfRest(published map[string]api.Published, resources []*api.Resource) (version int) {
	for _, p := range published {
		if p.Controls.Private {
			version = catalog.PrivateVersion
		}
	}
	for f := range allVersions(nil, published) {
		version = max(version, fileVersionOf(f))
	}
	for _, r := range resources {
		version = max(version, catalog.ResourceVersion(r))
	}
	return version
}

// jsonWriter keeps the first error of encoding. Flush reports those of writing.
type jsonWriter struct {
	w     *bufio.Writer
	bytes int
	err   error
}

func (j *jsonWriter) text(s string) {
	n, _ := j.w.WriteString(s)
	j.bytes += n
}

// item writes the value at an index of a list.
func (j *jsonWriter) item(index int, value any) {
	if index > 0 {
		j.text(",")
	}
	b, err := json.Marshal(value)
	if j.err == nil {
		j.err = err
	}
	n, _ := j.w.Write(b)
	j.bytes += n
}

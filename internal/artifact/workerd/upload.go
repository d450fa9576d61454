package workerd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"path"
	"slices"
	"strings"
)

// upload is the multipart body that Wrangler would send to Cloudflare. Its exported fields are the part "metadata".
type upload struct {
	// One of these names the first module: BodyPart if it calls addEventListener, and otherwise MainModule.
	MainModule string `json:"main_module"`
	BodyPart   string `json:"body_part"`

	Bindings           []binding `json:"bindings"`
	CompatibilityDate  string    `json:"compatibility_date"`
	CompatibilityFlags []string  `json:"compatibility_flags"`

	modules []module // the first one is the main module
}

// binding is a property of the Worker's env.
type binding struct {
	Name, Type string
	Text       string
	JSON       json.RawMessage
}

// The types of bindings that are supported.
const (
	bindingText   = "plain_text"
	bindingJSON   = "json"
	bindingAssets = "assets"
	bindingSecret = "inherit" // one of secrets.required, or else storage that Cloudflare would create
)

type module struct {
	name, contentType string
	content           []byte
}

// moduleFields has the field of workerd's configuration for each content type of a module.
var moduleFields = map[string]string{
	"application/javascript+module": "esModule",
	"application/javascript":        "commonJsModule",
	"application/wasm":              "wasm",
	"application/octet-stream":      "data",
	"application/json":              "json",
	"text/plain":                    "text",
}

func parseUpload(body []byte) (*upload, error) {
	firstLine, _, _ := bytes.Cut(body, []byte("\r\n"))
	parts := multipart.NewReader(bytes.NewReader(body), strings.TrimPrefix(string(firstLine), "--"))
	if !bytes.HasSuffix(bytes.TrimSpace(body), append(slices.Clip(firstLine), "--"...)) {
		return nil, io.ErrUnexpectedEOF
	}
	u := &upload{}
	for {
		part, err := parts.NextRawPart()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		if err := u.addPart(part); err != nil {
			return nil, err
		}
	}
	main := path.Clean(cmp.Or(u.MainModule, u.BodyPart))
	if i := slices.IndexFunc(u.modules, func(m module) bool { return m.name == main }); i > 0 {
		u.modules = slices.Concat(u.modules[i:i+1], u.modules[:i], u.modules[i+1:])
	}
	return u, nil
}

func (u *upload) addPart(part *multipart.Part) error {
	content, err := io.ReadAll(part)
	if err != nil {
		return err
	}
	if part.FormName() == "metadata" {
		return json.Unmarshal(content, u)
	}
	contentType, _, _ := mime.ParseMediaType(part.Header.Get("Content-Type")) // check rejects an empty one
	if contentType != "application/source-map" {
		u.modules = append(u.modules, module{path.Clean(part.FormName()), contentType, content})
	}
	return nil
}

// check rejects what needs Cloudflare's other services.
func (u *upload) check(secrets []string) error {
	var others []string
	advice := ""
	for _, b := range u.Bindings {
		switch {
		case b.Type == bindingSecret && !slices.Contains(secrets, b.Name):
			others = append(others, b.Name+" (storage without an ID)")
		case !slices.Contains([]string{bindingText, bindingJSON, bindingAssets, bindingSecret}, b.Type):
			others = append(others, fmt.Sprintf("%s (%s)", b.Name, b.Type))
		default:
			continue
		}
		if b.Name == "SESSION" || b.Name == "IMAGES" {
			advice = `. Astro adds SESSION and IMAGES unless astro.config.mjs has session: false and ` +
				`cloudflare({ imageService: "compile" })`
		}
	}
	if len(others) > 0 {
		return errors.New("these bindings are not supported: " + strings.Join(others, ", ") + ". A Worker can have " +
			"variables, secrets and static assets; it reaches a database or another service through the network" + advice)
	}
	for _, m := range u.modules {
		if moduleFields[m.contentType] == "" {
			return fmt.Errorf("module %s has the type %q, which is not supported: want JavaScript, WASM, text or data",
				m.name, m.contentType)
		}
	}
	return nil
}

// hasFlag reports whether a compatibility flag is on. since is the date from which it is, unless the flag off is set.
func (u *upload) hasFlag(on, off, since string) bool {
	isOn := u.CompatibilityDate >= since || slices.Contains(u.CompatibilityFlags, on)
	return isOn && !slices.Contains(u.CompatibilityFlags, off)
}

// navigationPrefersAssets reports whether not_found_handling applies to a browser's navigation before the Worker does.
func (u *upload) navigationPrefersAssets() bool {
	return u.hasFlag("assets_navigation_prefers_asset_serving", "assets_navigation_has_no_effect", "2025-04-01")
}

// encodings returns the values of Content-Encoding that workerd decodes for the Worker.
func (u *upload) encodings() []string {
	if u.hasFlag("brotli_content_encoding", "no_brotli_content_encoding", "2024-04-29") {
		return []string{"br", "gzip"}
	}
	return []string{"gzip"}
}

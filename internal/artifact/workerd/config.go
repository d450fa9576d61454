package workerd

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// configFormat is workerd's configuration in Cap'n Proto's text format. Its arguments are the Worker's service and the
// binding to it. A static site has neither. The Worker reaches the same networks as any other function.
// rubato-workerd.sh replaces the line #heap.
const configFormat = `using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  #heap
  services = [
%s
    (name = "front", worker = (
      modules = [
        (name = "front.mjs", esModule = embed "/front.mjs"),
        (name = "assets.mjs", esModule = embed "/assets.mjs"),
      ],
      compatibilityDate = "2024-09-23",
      compatibilityFlags = ["service_binding_extra_handlers"],
      bindings = [(name = "SITE", json = embed "/site.json"), (name = "FILES", service = "files"), %s],
    )),
    (name = "files", disk = (path = "assets")),
    (name = "internet", network = (allow = ["public", "private"], tlsOptions = (trustBrowserCas = true))),
  ],
  sockets = [(name = "http", service = "front", http = (forwardedProtoHeader = "X-Forwarded-Proto"))],
);
`

// workerFormat takes the code, the compatibility date, the flags and the bindings. rubato-workerd.sh replaces the line
// #environment.
const workerFormat = `    (name = "worker", worker = (
      %s,
      compatibilityDate = %s,
      compatibilityFlags = [%s],
      cacheApiOutbound = (name = "front", entrypoint = "cache"),
      bindings = [
%s        #environment
      ],
    )),`

func (u *upload) config() []byte {
	if len(u.modules) == 0 {
		return fmt.Appendf(nil, configFormat, "", "")
	}
	var flags []string
	for _, flag := range u.CompatibilityFlags {
		flags = append(flags, quote(flag))
	}
	var bindings strings.Builder
	for _, b := range u.Bindings {
		bindings.WriteString(b.line())
	}
	worker := fmt.Sprintf(workerFormat, u.code(), quote(u.CompatibilityDate), strings.Join(flags, ", "), &bindings)
	return fmt.Appendf(nil, configFormat, worker, `(name = "WORKER", service = "worker")`)
}

// moduleFile is where the package has a module. Its own name may be no valid path.
func moduleFile(index int) string { return "modules/" + strconv.Itoa(index) }

// code returns the field that has the Worker's code.
func (u *upload) code() string {
	if u.BodyPart != "" {
		return "serviceWorkerScript = embed " + quote("/"+moduleFile(0))
	}
	var list strings.Builder
	for i, m := range u.modules {
		fmt.Fprintf(&list, "        (name = %s, %s = embed %s),\n", quote(m.name), moduleFields[m.contentType],
			quote("/"+moduleFile(i)))
	}
	return "modules = [\n" + list.String() + "      ]"
}

// variableRE matches the names that a shell passes on in the environment.
var variableRE = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// line returns a line of the list of bindings. rubato-workerd.sh keeps one that begins with #default unless the
// function has a variable of that name. For one that begins with #required, it needs that variable.
func (b binding) line() string {
	var value string
	switch b.Type {
	case bindingText:
		value = "text = " + quote(b.Text)
	case bindingJSON:
		value = "json = " + quote(string(b.JSON))
	case bindingAssets:
		value = `service = (name = "front", entrypoint = "assets")`
	case bindingSecret:
		if variableRE.MatchString(b.Name) {
			return "        #required " + b.Name + "\n"
		}
		return ""
	default:
		return ""
	}
	line := fmt.Sprintf("(name = %s, %s),\n", quote(b.Name), value)
	if variableRE.MatchString(b.Name) {
		line = "#default " + b.Name + " " + line
	}
	return "        " + line
}

// quote returns a string literal of Cap'n Proto that has only printable ASCII.
func quote(text string) string {
	var out bytes.Buffer
	for _, c := range []byte(text) {
		if c < ' ' || c > '~' || c == '"' || c == '\\' {
			fmt.Fprintf(&out, `\x%02x`, c)
		} else {
			out.WriteByte(c)
		}
	}
	return `"` + out.String() + `"`
}

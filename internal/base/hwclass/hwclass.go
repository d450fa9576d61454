// Package hwclass derives the name of a hardware class for a node whose operator has set none. Equal machines get equal
// names in all zones. It does no I/O and has no state.
package hwclass

import (
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"
)

const (
	prefix = "auto-"
	// maxLen leaves space for the suffix of gVisor within the 64 characters of a name. A longer name ends in a hash.
	maxLen = 56
)

// IsDerived reports whether a name has the form that Derive returns.
func IsDerived(name string) bool { return strings.HasPrefix(name, prefix) }

// Derive returns a name like auto-epyc-7763-gpu-a100-500m, or "" if cpuinfo does not identify the CPU. cpuinfo is the
// content of /proc/cpuinfo. The accelerator may be empty. cores is the CPU quota, which matters below one core.
func Derive(cpuinfo, accelerator string, cores float64) string {
	cpu := cpuWords(cpuinfo)
	if len(cpu) == 0 {
		return ""
	}
	name := prefix + strings.Join(slices.Concat(cpu, words(accelerator)), "-") + quotaSuffix(cores)
	if len(name) <= maxLen {
		return name
	}
	hash := fmt.Sprintf("-%08x", crc32.ChecksumIEEE([]byte(name)))
	return name[:maxLen-len(hash)] + hash
}

// quotaSuffix rounds a quota to a few steps, in millicores, so that similar nodes learn together.
func quotaSuffix(cores float64) string {
	switch {
	case cores < 0.18:
		return "-125m"
	case cores < 0.35:
		return "-250m"
	case cores < 0.62:
		return "-500m"
	case cores < 1:
		return "-750m"
	}
	return ""
}

var (
	word = regexp.MustCompile(`[a-z0-9]+`)
	// filler matches the parts of a model name that do not tell CPUs apart.
	filler = regexp.MustCompile(`(?i)\((r|tm)\)|\b(intel|amd|cpu|processor|\w+-cores?|\d+th gen)\b| (with|w/) .*`)
)

func words(text string) []string { return word.FindAllString(strings.ToLower(text), -1) }

func cpuWords(cpuinfo string) []string {
	// On ARM, the model name is missing or names only the architecture. One chip can have cores of several parts.
	if parts := field(cpuinfo, "CPU part"); parts != "" {
		return words(strings.ReplaceAll("arm "+field(cpuinfo, "CPU implementer")+" "+parts, "0x", ""))
	}
	model, clock, _ := strings.Cut(field(cpuinfo, "model name"), "@")
	model = filler.ReplaceAllString(model, " ")
	if len(words(model)) == 0 || strings.ContainsAny(model, "0123456789") {
		return words(model)
	}
	// Hypervisors give several generations one name, such as "Intel Xeon Processor".
	return words(fmt.Sprintf("%s f%sm%s %s", model, field(cpuinfo, "cpu family"), field(cpuinfo, "model"), clock))
}

// field returns the distinct values that the cores have for a key, sorted and separated by spaces.
func field(cpuinfo, key string) string {
	var values []string
	for line := range strings.Lines(cpuinfo) {
		k, value, _ := strings.Cut(line, ":")
		if strings.TrimSpace(k) == key {
			values = append(values, strings.TrimSpace(value))
		}
	}
	slices.Sort(values)
	return strings.Join(slices.Compact(values), " ")
}

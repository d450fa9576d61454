package hwclass

import (
	"regexp"
	"strings"
	"testing"
)

func x86(name string) string {
	return strings.Repeat("cpu family\t: 6\nmodel\t\t: 85\nmodel name\t: "+name+"\n\n", 2)
}

func arm(parts ...string) (cpuinfo string) {
	for _, part := range parts {
		cpuinfo += "model name\t: ARMv8 Processor rev 1 (v8l)\nCPU implementer\t: 0x41\nCPU part\t: " + part + "\n\n"
	}
	return cpuinfo
}

func TestDerive(t *testing.T) {
	for _, c := range []struct {
		cpuinfo, accelerator string
		cores                float64
		want                 string
	}{
		{x86("Intel(R) Xeon(R) Platinum 8375C CPU @ 2.90GHz"), "", 64, "auto-xeon-platinum-8375c"},
		{x86("12th Gen Intel(R) Core(TM) i5-1240P"), "", 1, "auto-core-i5-1240p"},
		{x86("Intel(R) Xeon(R) CPU @ 2.00GHz"), "", 2, "auto-xeon-f6m85-2-00ghz"},
		{x86("AMD EPYC 7763 64-Core Processor"), "gpu-a100", 0.5, "auto-epyc-7763-gpu-a100-500m"},
		{x86("AMD Ryzen 7 5700U with Radeon Graphics"), "", 0.9, "auto-ryzen-7-5700u-750m"},
		{arm("0xd08", "0xd08"), "", 0.2, "auto-arm-41-d08-250m"},
		{arm("0xd0b", "0xd05", "0xd0b"), "", 0.05, "auto-arm-41-d05-d0b-125m"},
		{"processor\t: 0\nisa\t\t: rv64imafdc\n", "gpu", 0.5, ""},
		{"", "", 1, ""},
	} {
		if got := Derive(c.cpuinfo, c.accelerator, c.cores); got != c.want {
			t.Errorf("%q: got %q, want %q", c.cpuinfo, got, c.want)
		}
	}
}

func FuzzDerive(f *testing.F) {
	f.Add(x86("Intel(R) N100"), strings.Repeat("npu", 21))
	f.Add(arm("0xd03"), "")
	valid := regexp.MustCompile(`^auto-[a-z0-9-]{1,52}-gvisor$`)
	f.Fuzz(func(t *testing.T, cpuinfo, accelerator string) {
		name := Derive(cpuinfo, accelerator, 0.5)
		if name != "" && (!valid.MatchString(name+"-gvisor") || name == Derive(cpuinfo, accelerator, 0.25)) {
			t.Errorf("%q is invalid, or ignores the quota", name)
		}
	})
}

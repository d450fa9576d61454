package testbed

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// pythonCheck prints a line for each thing that the functions need and the interpreter lacks.
const pythonCheck = `
import importlib.util, sys
if sys.version_info < (3, 11):
    print("Python 3.11 or later")
for module in "boto3", "PIL", "numpy", "pandas":
    if not importlib.util.find_spec(module):
        print(f"the module {module} for {sys.executable} (apt install python3-{module.lower()})")
`

// CheckHost returns an error that lists everything that this host lacks for the testbed.
func CheckHost(ctx context.Context, minio string) error {
	var missing []string
	if os.Geteuid() != 0 {
		missing = append(missing, "root, for namespaces and cgroups")
	}
	if _, err := hostCgroups(""); err != nil {
		missing = append(missing, err.Error())
	}
	for _, tool := range [][2]string{{"ip", "iproute2"}, {"tc", "iproute2"}, {"nsenter", "util-linux"}} {
		if !slices.ContainsFunc(filepath.SplitList(systemPath), func(dir string) bool {
			return exists(filepath.Join(dir, tool[0]))
		}) {
			missing = append(missing, fmt.Sprintf("the program %s (apt install %s)", tool[0], tool[1]))
		}
	}
	if _, err := exec.LookPath(minio); err != nil {
		missing = append(missing, fmt.Sprintf("the program %s (conda-forge's minio-server; see --minio)", minio))
	}
	output, err := command(ctx, python, "-I", "-c", pythonCheck).Output()
	if err != nil {
		missing = append(missing, python+" (apt install python3-boto3 python3-pil python3-numpy python3-pandas)")
	}
	for line := range strings.Lines(string(output)) {
		missing = append(missing, strings.TrimSpace(line))
	}
	if len(missing) > 0 {
		return fmt.Errorf("the testbed needs:\n  %s", strings.Join(missing, "\n  "))
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

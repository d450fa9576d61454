package prepare

import (
	"os"
	"syscall"
	"testing"
)

// Root could change the owner, and another user would get an error.
func TestOutputThatIsNoPipeKeepsItsOwner(t *testing.T) {
	f, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	var st syscall.Stat_t
	err = givePipe(int(f.Fd()), os.Getuid()+1)
	if err != nil || syscall.Fstat(int(f.Fd()), &st) != nil || int(st.Uid) != os.Getuid() {
		t.Errorf("owner %d, %v", st.Uid, err)
	}
}

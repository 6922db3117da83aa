//go:build invariants

package failpoint

import (
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestWallClockOffset runs itself in a process with an offset file, which then steps its own clock.
func TestWallClockOffset(t *testing.T) {
	name := os.Getenv("STRANDLINE_CLOCK_OFFSET_FILE")
	if name == "" {
		name = filepath.Join(t.TempDir(), "offset")
		require.NoError(t, os.WriteFile(name, make([]byte, 8), 0o600))
		cmd := exec.Command(os.Args[0], "-test.run=^TestWallClockOffset$")
		cmd.Env = append(os.Environ(), "STRANDLINE_CLOCK_OFFSET_FILE="+name)
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	const offset = -24 * time.Hour
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	require.NoError(t, err)
	defer f.Close()
	before := time.Now()
	require.NoError(t, binary.Write(f, binary.LittleEndian, int64(offset/time.Second)))
	after := time.Now()
	wall, monotonic := after.Round(0).Sub(before.Round(0)), after.Sub(before)
	require.Equal(t, offset, (wall - monotonic).Round(time.Hour))
	require.Zero(t, monotonic.Round(time.Hour))
}

//go:build invariants

package failpoint

import (
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
)

// FromEnv returns the function to call at each failpoint, or nil if STRANDLINE_FAILPOINT is not set.
func FromEnv() func(name string) {
	name, count, _ := strings.Cut(os.Getenv("STRANDLINE_FAILPOINT"), ":")
	n, err := strconv.ParseInt(count, 10, 64)
	if err != nil {
		return nil
	}
	var hits atomic.Int64
	return func(at string) {
		if at == name && hits.Add(1) == n {
			_ = syscall.Kill(os.Getpid(), syscall.SIGKILL) // cannot fail
			select {}
		}
	}
}

//go:build invariants

package failpoint

import (
	"os"
	"syscall"
	"unsafe"
)

// The assembly code uses these variables. They are set once, before the program starts.
var (
	vdsoClockGettime uintptr // the function that the runtime called originally
	//lint:ignore U1000 only the assembly code reads it
	clockOffsets *[2]int64 // of the wall clock and the monotonic clock, in seconds, in a shared mapping of the offset file
)

// installClockShim makes the runtime read clocks through a function that adds clockOffsets.
// Go does not use libc, so libfaketime has no effect, and time namespaces do not shift the wall clock.
func installClockShim()

func init() {
	name := os.Getenv("STRANDLINE_CLOCK_OFFSET_FILE")
	if name == "" {
		return
	}
	f, err := os.Open(name)
	if err != nil {
		panic(err)
	}
	defer f.Close()
	mapped, err := syscall.Mmap(int(f.Fd()), 0, 16, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	clockOffsets = (*[2]int64)(unsafe.Pointer(&mapped[0]))
	installClockShim()
	if vdsoClockGettime == 0 {
		panic("STRANDLINE_CLOCK_OFFSET_FILE requires a kernel with a vDSO")
	}
}

package peers

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// ErrProc reports a file of /proc that could not be understood.
var ErrProc = errors.New("peers: unexpected /proc contents")

// CPU returns user plus system time of a process and its threads, also of those that have ended.
func CPU(pid int) (time.Duration, error) {
	const schedule = 2 // CPUCLOCK_SCHED: all time on a processor, in nanoseconds
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|schedule), &t); err != nil {
		return 0, fmt.Errorf("the CPU time of %d: %w", pid, err)
	}
	return time.Duration(t.Nano()), nil
}

// Anon returns the anonymous resident memory of a process, in bytes.
func Anon(pid int) (int64, error) { return memory(pid, "RssAnon:") }

// PeakRSS returns the highest resident memory that a process has had, in bytes.
func PeakRSS(pid int) (int64, error) { return memory(pid, "VmHWM:") }

// ExitedPeakRSS is PeakRSS for a child process that has exited.
func ExitedPeakRSS(state *os.ProcessState) int64 {
	return state.SysUsage().(*syscall.Rusage).Maxrss << 10
}

// BytesRead returns the number of bytes that a process has read from files and sockets, including cached ones.
func BytesRead(pid int) (n int64, _ error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		return 0, err
	}
	_, err = fmt.Sscanf(string(text), "rchar: %d", &n)
	return n, err
}

// memory returns a figure of /proc/PID/status, in bytes.
func memory(pid int, name string) (int64, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	for line := range bytes.Lines(b) {
		if rest, ok := bytes.CutPrefix(line, []byte(name)); ok {
			fields := bytes.Fields(rest)
			if len(fields) != 2 {
				break
			}
			kb, err := strconv.ParseInt(string(fields[0]), 10, 64)
			return kb << 10, err
		}
	}
	return 0, fmt.Errorf("%w: no %s for %d", ErrProc, name, pid)
}

// allocated returns the disk space of one file, in bytes: st_blocks is in units of 512 whatever the
// file system.
func allocated(path string) (int64, error) {
	var st syscall.Stat_t
	if err := syscall.Lstat(path, &st); err != nil {
		return 0, err
	}
	return st.Blocks * 512, nil
}

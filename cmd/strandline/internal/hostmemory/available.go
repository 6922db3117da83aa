package hostmemory

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"
	"strconv"
	"strings"

	"github.com/pbnjay/memory"
)

// Available returns the memory in bytes that the process may use: the minimum of the machine's memory and the limits of
// its cgroup and that cgroup's ancestors. These include memory.high, because the kernel stalls a process that exceeds it.
//
// root is os.DirFS("/") outside of tests. After an error, the result is the minimum of the limits that could be read,
// which may be far too high. It is 0 if none is known.
func Available(root fs.FS) (int64, error) {
	r := reader{root: root}

	// In an LXC container, only /proc/meminfo shows the limit, and the system call returns the memory of the host.
	r.lowerTo(int64(memory.TotalMemory()))
	r.lowerTo(1024 * r.number("/proc/meminfo", "MemTotal:"))

	for _, c := range findCgroups(r.read("/proc/self/cgroup"), r.read("/proc/self/mountinfo")) {
		r.applyCgroup(c)
	}
	return r.minimum, r.err
}

// reader collects the minimum of several limits, and the errors.
type reader struct {
	root    fs.FS
	minimum int64 // 0 if there is none yet
	err     error
}

// lowerTo applies a limit in bytes. 0 means no limit.
func (r *reader) lowerTo(limit int64) {
	if limit > 0 && (r.minimum == 0 || limit < r.minimum) {
		r.minimum = limit
	}
}

// applyCgroup applies the limits of a cgroup and its ancestors.
func (r *reader) applyCgroup(c cgroup) {
	files := []string{"memory.max", "memory.high"}
	if c.isV1 {
		files = []string{"memory.limit_in_bytes"}
		// This includes the ancestors that a container cannot see.
		r.lowerTo(r.number(path.Join(c.mountPoint, c.path, "memory.stat"), "hierarchical_memory_limit "))
	}

	for dir := c.path; ; dir = path.Dir(dir) {
		for _, file := range files {
			r.lowerTo(r.number(path.Join(c.mountPoint, dir, file), ""))
		}
		if dir == "/" {
			return
		}
	}
}

// read returns the contents of a file by its absolute path. A missing file is empty, because the files depend on the
// operating system and on the enabled controllers.
func (r *reader) read(name string) string {
	text, err := fs.ReadFile(r.root, strings.TrimPrefix(name, "/"))
	if !errors.Is(err, fs.ErrNotExist) {
		r.err = errors.Join(r.err, err)
	}
	return string(text)
}

// number returns the number after prefix in the first line of a file that starts with it. It returns 0 if there is no such
// line, or the value is "max".
func (r *reader) number(name, prefix string) int64 {
	for line := range strings.Lines(r.read(name)) {
		rest, found := strings.CutPrefix(line, prefix)
		if !found {
			continue
		}

		value := strings.TrimSuffix(strings.TrimSpace(rest), " kB")
		if value == "max" {
			return 0
		}
		n, err := strconv.ParseUint(value, 10, 64)
		if err != nil {
			r.err = errors.Join(r.err, fmt.Errorf("%s: %w", name, err))
			return 0
		}
		return int64(min(n, math.MaxInt64)) // Old kernels report no limit as the maximum of 64 bits.
	}
	return 0
}

package app

import (
	"log/slog"
	"runtime"
)

const (
	// memoryPerCore is the part of the memory limit, in bytes, that each usable CPU core requires. The garbage collector
	// lets every running goroutine allocate beyond the limit until a collection ends. That takes longest when the process
	// gets less CPU time than its cores suggest, as in a container without a CPU limit on a busy host.
	memoryPerCore = 128 << 20
	// minCores is the number of cores that any memory limit allows.
	minCores = 4
)

// coresFor returns the number of the available CPU cores that a process may use under a memory limit.
func coresFor(available int, memoryLimit int64) int {
	return int(min(int64(available), max(minCores, memoryLimit/memoryPerCore)))
}

// coreLimiter lowers GOMAXPROCS to suit the memory limit. It is not safe for concurrent use.
type coreLimiter struct {
	available int // GOMAXPROCS at startup
	applied   int
	log       *slog.Logger
}

func newCoreLimiter(log *slog.Logger) *coreLimiter {
	available := runtime.GOMAXPROCS(0)
	return &coreLimiter{available: available, applied: available, log: log}
}

// apply sets GOMAXPROCS for a memory limit. It does nothing if l is nil. While the limit allows all cores, it leaves the
// value to the Go runtime, which follows changes of a CPU limit only until a program sets it.
func (l *coreLimiter) apply(memoryLimit int64) {
	if l == nil {
		return
	}

	cores := coresFor(l.available, memoryLimit)
	if cores == l.applied {
		return
	}

	runtime.GOMAXPROCS(cores)
	l.applied = cores
	l.log.Info("adjusted the number of CPU cores to the memory limit; see auto-gomaxprocs", "GOMAXPROCS", cores, "available", l.available)
}

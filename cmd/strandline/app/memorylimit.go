package app

import (
	"io/fs"
	"log/slog"
	"math"
	"os"
	"runtime/debug"

	"github.com/strandline-db/strandline/cmd/strandline/internal/hostmemory"
)

// limitMemory sets the Go memory limit at startup, so that garbage cannot cause an OOM kill. root has /proc and /sys.
func limitMemory(ratio float64, root fs.FS, log *slog.Logger) {
	available, err := hostmemory.Available(root)
	if err != nil && derivesMemoryLimit(ratio) {
		log.Warn("failed to determine the memory available to this process; set GOMEMLIMIT", "err", err)
	}
	setMemoryLimit(ratio, available)

	limit := debug.SetMemoryLimit(-1)
	if limit == math.MaxInt64 {
		log.Info("memory is not limited", "GOMEMLIMIT", "off")
		return
	}
	log.Info("memory is limited", "GOMEMLIMIT", limit)
	checkHeadroom(limit, available, log)
}

// refreshMemoryLimit is limitMemory for a running process.
func refreshMemoryLimit(ratio float64, root fs.FS, log *slog.Logger) {
	if !derivesMemoryLimit(ratio) {
		return
	}

	available, err := hostmemory.Available(root)
	if err != nil {
		// The limit stays, because the file that could not be read may have the lowest value.
		log.Debug("failed to determine the memory available to this process", "err", err)
		return
	}
	setMemoryLimit(ratio, available)
}

// derivesMemoryLimit reports whether the server sets the Go memory limit. GOMEMLIMIT in the environment takes precedence.
func derivesMemoryLimit(ratio float64) bool { return ratio > 0 && os.Getenv("GOMEMLIMIT") == "" }

// setMemoryLimit sets the Go memory limit to a fraction of the available bytes, unless those are unknown.
func setMemoryLimit(ratio float64, available int64) {
	if derivesMemoryLimit(ratio) && available > 0 {
		debug.SetMemoryLimit(int64(ratio * float64(available)))
	}
}

// checkHeadroom warns if the process can be killed before the memory pool cancels a read, which it may do only at
// 107% of the limit.
func checkHeadroom(limit, available int64, log *slog.Logger) {
	if available > 0 && limit > available/100*92 {
		log.Warn("the memory limit leaves too little headroom; set GOMEMLIMIT or auto-gomemlimit-ratio to at most 90% of the available memory",
			"GOMEMLIMIT", limit, "available", available)
	}
}

package embedded

import (
	"math"
	"runtime/debug"
	"strings"
)

// These values are smaller than the server's, because the memory, the disk and the file descriptors belong to the host.
const (
	// shards is 1 because each shard has its own goroutines, files and WAL records.
	shards       = 1
	segmentBytes = 4 << 20
	maxOpenFiles = 64
	maxSeries    = 1_000_000
	headBytes    = 8 << 20
	cacheBytes   = 8 << 20 // for each of the caches
	maxBodyBytes = 8 << 20
	// bodyBytes is the memory for all in-flight request bodies and their decoded form.
	bodyBytes = 8 * maxBodyBytes
)

// memoryShare returns the memory in bytes that reads may use, and that series may use in addition. The host's own use
// is unknown, so each gets a fixed quarter of the Go memory limit. The result is 0 if there is no limit.
func memoryShare() int64 {
	limit := debug.SetMemoryLimit(-1)
	if limit == math.MaxInt64 {
		return 0
	}
	return limit / 4
}

// version returns the version of Strandline that the program was built with.
func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "dev"
	}
	for _, dep := range info.Deps {
		if dep.Path == "github.com/strandline-db/strandline" {
			return strings.TrimPrefix(dep.Version, "v")
		}
	}
	return "dev"
}

package ingest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// bodyExpansion is the typical memory of a write until it is durable, per byte of its compressed body.
	bodyExpansion = 32
	// requestOverhead is the memory of a write regardless of its size.
	requestOverhead = 64 << 10
	// seriesBodyBytes is the typical size of a series in a compressed body.
	seriesBodyBytes = 32
	// minRequests is the number of writes that are admitted regardless of their size. Large ones are decoded in parts or
	// reserve their memory, and must not keep all others waiting.
	minRequests = 32
)

// admission makes a burst of writes wait before they are decoded. It admits them by their estimated memory, so that many small
// ones can wait for the same round or fsync. The exact limit of the memory is that of budget.
type admission struct {
	capacity  *semaphore.Weighted
	maxWeight int64
	inFlight  prometheus.Gauge
}

func newAdmission(o *Options, inFlight prometheus.Gauge) *admission {
	if o.MaxConcurrent > 0 {
		return &admission{capacity: semaphore.NewWeighted(int64(o.MaxConcurrent)), maxWeight: 1, inFlight: inFlight}
	}
	memory := max(minRequestMemory, cmp.Or(o.MemoryBytes, 8*int64(o.MaxBodyBytes))/2) // The bodies of queries use the same memory.
	return &admission{capacity: semaphore.NewWeighted(memory), maxWeight: memory / minRequests, inFlight: inFlight}
}

// admittedBytes returns the size of a body for enter. Text can compress much better than remote write, and its parser reserves
// memory by the decompressed size.
func admittedBytes(body []byte) int {
	const (
		gzipMagic = "\x1f\x8b"
		zstdMagic = "\x28\xb5\x2f\xfd"
		sizeBytes = 4 // at the end of a gzip stream
	)
	switch {
	case len(body) > sizeBytes && bytes.HasPrefix(body, []byte(gzipMagic)):
		decoded := int64(binary.LittleEndian.Uint32(body[len(body)-sizeBytes:]))
		return max(len(body), int(decoded*textMemoryPerByte/bodyExpansion))
	case bytes.HasPrefix(body, []byte(zstdMagic)):
		return max(len(body), zstdTextMemory(body)/bodyExpansion)
	}
	return len(body)
}

// zstdTextMemory estimates the memory of the parser of a zstd body. It is the maximum unless the first frame declares its size.
func zstdTextMemory(body []byte) int {
	var header zstd.Header
	if header.Decode(body) != nil || !header.HasFCS {
		return maxTextMemory
	}
	return int(min(header.FrameContentSize, maxTextMemory/textMemoryPerByte)) * textMemoryPerByte
}

// enter waits at most maxWait until a write is admitted. The caller must call leave when it has ended.
func (a *admission) enter(ctx context.Context, bodyBytes int, maxWait time.Duration) (leave func(), _ error) {
	weight := min(requestOverhead+bodyExpansion*int64(bodyBytes), a.maxWeight)
	if !a.capacity.TryAcquire(weight) {
		waiting, cancel := context.WithTimeout(ctx, maxWait)
		defer cancel()
		if a.capacity.Acquire(waiting, weight) != nil {
			return nil, cmp.Or(ctx.Err(), fmt.Errorf("%w: too many write requests are already in flight; retry later", model.ErrOverloaded))
		}
	}
	a.inFlight.Inc()
	return func() {
		a.inFlight.Dec()
		a.capacity.Release(weight)
	}, nil
}

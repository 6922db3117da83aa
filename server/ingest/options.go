package ingest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	"github.com/strandline-db/strandline/server/pushgroups"
	"github.com/strandline-db/strandline/wal/clock"
)

// Options of a Handler. Nil and zero values mean the defaults named here.
type Options struct {
	MaxBodyBytes  int           // after decompression; default 32 MiB
	MaxConcurrent int           // requests in flight; by default, their total size is limited instead
	MaxWait       time.Duration // for admission within that limit, before 503; default 250 ms
	// Memory limits the bytes that all in-flight requests use for decompression and decoding.
	// Default: eight times MaxBodyBytes. One request may use six times MaxBodyBytes.
	Memory *semaphore.Weighted
	// MemoryBytes is the size of Memory. It is required if that size is less than the default, and must
	// then be at least twice MaxBodyBytes.
	MemoryBytes int64
	// SpareMemory is the free memory outside Memory, for one large request at a time. Optional.
	SpareMemory    SpareMemory
	RequestTimeout time.Duration         // for storing; default 30 s
	Naming         Naming                // default: the zero InfluxNaming, and no label is renamed
	Logger         *slog.Logger          // nil: discard
	Registerer     prometheus.Registerer // nil: metrics are not exposed
	// AwaitDrops makes writes wait for the first call of SetDrops, so that none bypasses the drops at startup.
	AwaitDrops bool
	// AcceptFuture passes live samples to the Appender even if they are more than ten minutes ahead of Clock.
	AcceptFuture bool
	// DropConfirmer is optional.
	DropConfirmer DropConfirmer
	// ForwardChecker is optional.
	ForwardChecker ForwardChecker
	// ImportAppender, if set, stores the requests to /api/v1/import in place of the Handler's Appender.
	ImportAppender Appender
	// PushGroups keeps the groups of Pushgateway clients. Without it, their samples are stored only once.
	PushGroups *pushgroups.Service
	// SenderObserver is optional.
	SenderObserver SenderObserver
	// Gate is optional.
	Gate Gate
	// Clock supplies the timestamp of samples that have none. Default: the system clock.
	Clock clock.Clock
}

// Naming supplies the rules for labels that depend on the store. Its methods are called concurrently, and their errors
// fail the write.
type Naming interface {
	// Influx returns how line protocol is mapped to series.
	Influx(context.Context) (InfluxNaming, error)
	// DecideReplicaLabel returns the label under which model.OperatorReplicaLabel is stored, or "" if it keeps its name.
	// It is called before a batch with that label is stored.
	DecideReplicaLabel(context.Context) (string, error)
	// ReplicaLabel is like DecideReplicaLabel, but does not wait. It returns "" if there is no decision yet.
	ReplicaLabel() string
}

// fixedNaming is a Naming that does not depend on the store.
type fixedNaming struct {
	influx       InfluxNaming
	replicaLabel string
}

func (n fixedNaming) Influx(context.Context) (InfluxNaming, error)       { return n.influx, nil }
func (n fixedNaming) DecideReplicaLabel(context.Context) (string, error) { return n.replicaLabel, nil }
func (n fixedNaming) ReplicaLabel() string                               { return n.replicaLabel }

// Gate lets a server reject all writes, except those of Handler.HandleCopy.
type Gate interface {
	// CheckWrite is called concurrently, before a request is decoded and before each batch is acknowledged. Its error
	// fails the write.
	CheckWrite() error
}

// DropConfirmer checks that the drops are still in effect.
type DropConfirmer interface {
	// Confirm is called before a batch that a drop changes is stored. It may call Handler.SetDrops, and its
	// error fails the write.
	Confirm(context.Context) error
}

// EnsureDefaults fills in what is zero.
func (o *Options) EnsureDefaults() {
	if o.MaxBodyBytes == 0 {
		o.MaxBodyBytes = 32 << 20
	}
	if o.MaxWait == 0 {
		o.MaxWait = 250 * time.Millisecond
	}
	if o.Memory == nil {
		o.Memory = semaphore.NewWeighted(8 * max(0, int64(o.MaxBodyBytes)))
	}
	if o.RequestTimeout == 0 {
		o.RequestTimeout = 30 * time.Second
	}
	if o.Naming == nil {
		o.Naming = fixedNaming{}
	}
	if o.Clock == nil {
		o.Clock = clock.Real{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate reports every fault at once, each wrapping ErrBadOptions.
func (o *Options) Validate() error {
	var errs []error
	atLeast := func(name string, got, least int64) {
		if got < least {
			errs = append(errs, fmt.Errorf("%w: %s must be at least %d, got %d", ErrBadOptions, name, least, got))
		}
	}
	atLeast("MaxBodyBytes", int64(o.MaxBodyBytes), 1)
	atLeast("MaxConcurrent", int64(o.MaxConcurrent), 0)
	atLeast("MaxWait", int64(o.MaxWait), 0)
	atLeast("RequestTimeout", int64(o.RequestTimeout), 1)
	return errors.Join(errs...)
}

// SpareMemory reports free memory.
type SpareMemory interface {
	// SpareBytes returns the bytes that are free now, and the most that would be free without the current
	// reads. It may return a low estimate if that is at least want. It must be safe for concurrent use.
	SpareBytes(want int64) (free, idle int64)
}

// Reclaimer is an optional interface of a SpareMemory whose free bytes include memory that others have borrowed.
type Reclaimer interface {
	// Reclaim takes back enough memory for Handler.ReservedBytes. A request calls it before it allocates a
	// large buffer in spare memory. It must be safe for concurrent use.
	Reclaim(ctx context.Context)
}

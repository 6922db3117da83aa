package model

import (
	"context"
	"sync/atomic"
)

// ErrObjectStore means that data could not be read from the object store: the store is unreachable or
// slow, or the object is missing, archived or corrupt. It wraps ErrUnavailable. 503.
var ErrObjectStore error = objectStoreError{}

// objectStoreError wraps ErrUnavailable without its message, which is about replicas.
type objectStoreError struct{}

func (objectStoreError) Error() string { return "failed to read from the object store" }
func (objectStoreError) Unwrap() error { return ErrUnavailable }

// ObjectCounts describe the reads of a query from the object store.
type ObjectCounts struct {
	Requests int64 // GET requests
	Bytes    int64 // downloaded
}

// ObjectReads observes the reads from the object store that use a context. Its methods are safe for
// concurrent use, and do nothing on a nil receiver.
type ObjectReads struct {
	// BeforeWait, if set, is called each time a read is about to wait for the object store. It may block.
	// An error fails the read.
	BeforeWait func(context.Context) error

	requests, bytes atomic.Int64
}

type objectReadsKey struct{}

// WithObjectReads returns a context whose reads from the object store are reported to r.
func WithObjectReads(ctx context.Context, r *ObjectReads) context.Context {
	return context.WithValue(ctx, objectReadsKey{}, r)
}

// ObjectReadsOf returns the ObjectReads of a context, or nil.
func ObjectReadsOf(ctx context.Context) *ObjectReads {
	r, _ := ctx.Value(objectReadsKey{}).(*ObjectReads)
	return r
}

// Wait calls BeforeWait.
func (r *ObjectReads) Wait(ctx context.Context) error {
	if r == nil || r.BeforeWait == nil {
		return nil
	}
	return r.BeforeWait(ctx)
}

// Add adds to the counts.
func (r *ObjectReads) Add(c ObjectCounts) {
	if r != nil {
		r.requests.Add(c.Requests)
		r.bytes.Add(c.Bytes)
	}
}

// Take returns the counts since the last call.
func (r *ObjectReads) Take() ObjectCounts {
	if r == nil {
		return ObjectCounts{}
	}
	return ObjectCounts{Requests: r.requests.Swap(0), Bytes: r.bytes.Swap(0)}
}

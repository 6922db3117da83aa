// Package objstoretest provides an in-memory objstore.Store that injects faults, and a conformance test
// for other implementations.
package objstoretest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline-db/strandline/shard/objstore"
)

// Method is a method of objstore.Store.
type Method string

// The methods of objstore.Store.
const (
	Put    Method = "put"
	Get    Method = "get"
	Stat   Method = "stat"
	List   Method = "list"
	Delete Method = "delete"
)

// Request is one call of a method. The Key of a List request is its prefix.
type Request struct {
	Method Method
	Key    string
}

// Fault describes how a request fails. With the zero Fault, it succeeds.
type Fault struct {
	// Err is the request's error.
	Err error
	// Applied makes a Put or Delete take effect although it returns Err, as if the response was lost.
	Applied bool
	// Change, if set, replaces the bytes that a Put stores or a Get returns. It may modify its argument.
	Change func([]byte) []byte
}

// Mem is an objstore.Store in memory. It is safe for concurrent use.
type Mem struct {
	now func() time.Time

	mu       sync.Mutex
	objects  map[string]object
	requests map[Method]int
	inject   func(context.Context, Request) Fault
}

type object struct {
	data     []byte // immutable
	modified time.Time
}

// NewMem returns an empty store that takes modification times from now.
func NewMem(now func() time.Time) *Mem {
	return &Mem{now: now, objects: map[string]object{}, requests: map[Method]int{}}
}

// Inject sets the function that selects the fault of each later request; nil removes it. The function
// is called concurrently and without a lock, so it can block to simulate a slow store.
func (m *Mem) Inject(fn func(context.Context, Request) Fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.inject = fn
}

// Requests returns the number of requests with one of the methods, or of all requests if none is given.
func (m *Mem) Requests(methods ...Method) (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for method, count := range m.requests {
		if len(methods) == 0 || slices.Contains(methods, method) {
			n += count
		}
	}
	return n
}

// Objects returns the objects whose key starts with prefix, sorted by key. It is not a request.
func (m *Mem) Objects(prefix string) (list []objstore.Info) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(m.objects)) {
		if o := m.objects[key]; strings.HasPrefix(key, prefix) {
			list = append(list, objstore.Info{Key: key, Size: int64(len(o.data)), Modified: o.modified})
		}
	}
	return list
}

// Clone returns an independent store with the same objects and no faults.
func (m *Mem) Clone() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	clone := NewMem(m.now)
	maps.Copy(clone.objects, m.objects)
	return clone
}

// begin counts a request and returns its fault.
func (m *Mem) begin(ctx context.Context, method Method, key string) Fault {
	if ctx.Err() != nil {
		return Fault{Err: context.Cause(ctx)}
	}
	if err := objstore.CheckKey(key); err != nil && method != List {
		return Fault{Err: err}
	}
	m.mu.Lock()
	m.requests[method]++
	inject := m.inject
	m.mu.Unlock()
	if inject == nil {
		return Fault{}
	}
	return inject(ctx, Request{method, key})
}

func (m *Mem) lookup(key string) (object, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o, ok := m.objects[key]
	if !ok {
		return o, fmt.Errorf("%s: %w", key, objstore.ErrNotFound)
	}
	return o, nil
}

// Put implements objstore.Store.
func (m *Mem) Put(ctx context.Context, key string, r io.ReaderAt, size int64) error {
	fault := m.begin(ctx, Put, key)
	if fault.Err != nil && !fault.Applied {
		return fault.Err
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(io.NewSectionReader(r, 0, size), data); err != nil {
		return err
	}
	if fault.Change != nil {
		data = fault.Change(data)
	}
	o := object{data, m.now()}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.objects[key] = o
	return fault.Err
}

// Get implements objstore.Store.
func (m *Mem) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	fault := m.begin(ctx, Get, key)
	if fault.Err != nil {
		return nil, fault.Err
	}
	o, err := m.lookup(key)
	if err != nil {
		return nil, err
	}
	size := int64(len(o.data))
	if length == objstore.ToEnd {
		length = size - off
	}
	if off < 0 || length < 0 || length > size-off {
		return nil, fmt.Errorf("read %s: %d bytes at offset %d are outside the object's %d bytes", key, length, off, size)
	}
	data := o.data[off : off+length]
	if fault.Change != nil {
		data = fault.Change(bytes.Clone(data))
	}
	return io.NopCloser(bytes.NewReader(data)), nil
}

// Stat implements objstore.Store.
func (m *Mem) Stat(ctx context.Context, key string) (objstore.Info, error) {
	if err := m.begin(ctx, Stat, key).Err; err != nil {
		return objstore.Info{}, err
	}
	o, err := m.lookup(key)
	return objstore.Info{Key: key, Size: int64(len(o.data)), Modified: o.modified}, err
}

// List implements objstore.Store. If the request fails, it first lists half of the objects.
func (m *Mem) List(ctx context.Context, prefix string, fn func(objstore.Info) error) error {
	fault := m.begin(ctx, List, prefix)
	list := m.Objects(prefix)
	if fault.Err != nil {
		list = list[:len(list)/2]
	}
	for _, info := range list {
		if err := fn(info); err != nil {
			return err
		}
	}
	return fault.Err
}

// Delete implements objstore.Store.
func (m *Mem) Delete(ctx context.Context, key string) error {
	fault := m.begin(ctx, Delete, key)
	if fault.Err == nil || fault.Applied {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.objects, key)
	}
	return fault.Err
}

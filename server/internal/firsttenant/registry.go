package firsttenant

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

const (
	prefix   = "rules/first-tenant/"
	operator = "" // the team of all other clients
)

var table = recordtable.Raw[string](prefix)

// ErrOtherTenant means that a request specifies a tenant other than the recorded one.
var ErrOtherTenant = errors.New("tenant-label is not set, so this server serves only the first tenant that has written")

// Request is a request with a tenant header.
type Request struct {
	Team    string   // "" unless the client is restricted to the scope of a team
	Tenants []string // exactly one for a write
	IsWrite bool
}

// Registry reads and changes the records.
type Registry struct {
	store   model.WatchableRecordStore
	changed <-chan struct{}
	mu      struct {
		sync.Mutex
		cached tenantsByTeam // replaced, but never modified
	}
}

// tenantsByTeam is a snapshot of the records.
type tenantsByTeam map[string]string

// New returns the Registry of a store, which it watches for the lifetime of the store.
func New(store model.WatchableRecordStore) *Registry {
	r := &Registry{store: store}
	r.changed, _ = Watch(store)
	r.mu.cached = r.load()
	return r
}

// Watch returns a channel that receives a value after the records have changed. stop ends the notifications.
func Watch(store model.WatchableRecordStore) (changed <-chan struct{}, stop func()) {
	return table.Watch(store)
}

func (r *Registry) load() tenantsByTeam {
	tenants := tenantsByTeam{}
	for _, row := range table.List(r.store) {
		tenants[strings.TrimPrefix(row.Key, prefix)] = row.Value
	}
	return tenants
}

// Check reports whether a record applies to a request. If it has another tenant, the error wraps ErrOtherTenant.
func (r *Registry) Check(req Request) (isRecorded bool, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	// Loading scans all records of the store, which is too slow for each write.
	select {
	case <-r.changed:
		r.mu.cached = r.load()
	default:
	}
	return r.mu.cached.check(req)
}

// Allows reports whether a request is still permitted. Unlike Check, it sees a change as soon as any watcher does.
func (r *Registry) Allows(req Request) bool {
	_, err := r.load().check(req)
	return err == nil
}

func (t tenantsByTeam) check(req Request) (isRecorded bool, _ error) {
	recorded := t.applicableTo(req)
	for _, first := range recorded {
		for _, tenant := range req.Tenants {
			if tenant != first {
				return true, fmt.Errorf("%w, %.150q, and not %.150q; set tenant-label and copy the history of the first tenant, "+
					"or reset the first tenant if it was a mistake, as `strandline manual teams` describes", ErrOtherTenant, first, tenant)
			}
		}
	}
	return len(recorded) > 0, nil
}

// applicableTo returns the recorded tenants that a request must match.
func (t tenantsByTeam) applicableTo(req Request) []string {
	for _, team := range []string{operator, req.Team} {
		if tenant, ok := t[team]; ok {
			return []string{tenant}
		}
	}

	// The operator reads the series of all teams.
	if req.Team == operator && !req.IsWrite {
		return slices.Sorted(maps.Values(t))
	}
	return nil
}

// Claim records the tenant of a write, unless a record applies to it. It then fails like Check.
func (r *Registry) Claim(ctx context.Context, req Request) error {
	return recordtable.Retry(ctx, func() error {
		isRecorded, err := r.load().check(req)
		if isRecorded {
			return err
		}

		put, err := table.Put(prefix+req.Team, req.Tenants[0])
		if err != nil {
			return err
		}

		// Another request, possibly on another node, can have created either record in the meantime.
		stillAbsent := []model.Guard{{Key: prefix + operator}, {Key: put.Key}}
		return r.store.ChangeRecords(ctx, &model.RecordChange{Guards: stillAbsent, Changes: []model.Change{put}})
	})
}

// Reset deletes all records.
func (r *Registry) Reset(ctx context.Context) error {
	var change model.RecordChange
	for team := range r.load() {
		change.Changes = append(change.Changes, model.Change{Key: prefix + team, Delete: true})
	}
	if len(change.Changes) == 0 {
		return nil
	}
	return r.store.ChangeRecords(ctx, &change)
}

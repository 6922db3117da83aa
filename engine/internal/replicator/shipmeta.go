package replicator

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// Some records change every minute, such as the list of a rule group's sent alerts. A change is therefore uploaded as
// an increment of the last full Meta. A new full Meta follows when the increments have become as large as that one, so
// at most half of the uploaded bytes are full copies, apart from one per maxBaseAge.
const (
	// minBaseBytes is the size below which every Meta is full, so that earlier releases can restore it.
	minBaseBytes = 16 << 10
	// maxBaseAge limits the times that the loss of one object affects.
	maxBaseAge = 24 * time.Hour
	// upgradeWait is the time within which every running node changes the objectState.
	upgradeWait = ClaimInterval + 2*ClaimTimeout
	// neverMixed is objectState.MixedAt for a store that no earlier release has written to.
	neverMixed = 1
)

// metaBase is the full Meta that the next increment refers to.
type metaBase struct {
	Key            bucket.Key `json:"key"`
	Bytes          int        `json:"bytes"`
	IncrementBytes int        `json:"incrementBytes,omitempty"` // of all its increments so far
}

// shipMeta uploads the metric metadata and the records.
func (l *Shipper) shipMeta(ctx context.Context, sh *shipment) error {
	image := l.env.Records.Image()
	state := sh.state
	times := stamper{last: state.stream(metaStream).Time}
	m := &bucket.Meta{
		Key:      bucket.Key{Store: state.Store, Kind: bucket.KindMeta, Seq: image.Rev, Time: l.now(), ID: bucket.NewID()},
		Metadata: image.Metadata,
		Records:  slices.DeleteFunc(image.Records, func(r model.Record) bool { return !recordtable.IsBackedUp(r.Key) }),
	}
	l.mu.Lock()
	for _, c := range l.mu.changes {
		if c.rev > state.stream(metaStream).Shipped && c.rev <= image.Rev {
			m.Changes = append(m.Changes, bucket.Change{Time: times.stamp(c.at), Latest: l.requestedBy(c.at), Record: c.record})
		}
	}
	l.mu.Unlock()
	until := l.until(sh.bounds, metaStream, &times)
	m.ClockChanged = times.clockChanged && len(m.Changes) > 0
	base, err := l.putMeta(ctx, state, m)
	if err != nil {
		return err
	}
	updated, err := l.owner.update(ctx, state.Store, func(s *objectState) error {
		if p := s.stream(metaStream); image.Rev > p.Shipped {
			p.Shipped, p.Time = image.Rev, until
			p.Base = base
		}
		return nil
	})
	if err == nil {
		sh.state = updated
	}
	return err
}

// shipFullMeta uploads a full Meta, so that the latest point needs no earlier one.
func (l *Shipper) shipFullMeta(ctx context.Context, store string) error {
	_, err := l.owner.update(ctx, store, func(s *objectState) error {
		s.stream(metaStream).Base = nil
		return nil
	})
	if err != nil {
		return err
	}
	l.NoteReached(metaStream, l.env.Records.Revision()+1)
	return l.Ship(ctx, false)
}

// putMeta uploads a full Meta or an increment with the same result, and returns the base for the next one.
func (l *Shipper) putMeta(ctx context.Context, state *objectState, full *bucket.Meta) (*metaBase, error) {
	if base := state.stream(metaStream).Base; l.allowsIncrement(state, base) {
		key, data, err := l.encodeIncrement(ctx, base.Key, full)
		if err != nil {
			l.env.Logger.Warn("failed to read the previous backup of the records; uploading all of them again", "key", base.Key.String(), "err", err)
		} else if total := base.IncrementBytes + len(data); total < base.Bytes {
			return &metaBase{base.Key, base.Bytes, total}, l.env.putObject(ctx, key, bytes.NewReader(data), int64(len(data)))
		}
	}
	data, err := full.Encode()
	if err != nil {
		return nil, err
	}
	l.base = digestOf(full)
	return &metaBase{Key: full.Key, Bytes: len(data)}, l.env.putObject(ctx, full.Key, bytes.NewReader(data), int64(len(data)))
}

// allowsIncrement reports whether the next Meta may be an increment of base. The audits and garbage collection of
// earlier releases do not support increments, so a cluster must have no such node.
func (l *Shipper) allowsIncrement(state *objectState, base *metaBase) bool {
	if base == nil || base.Bytes < minBaseBytes || l.distance(base.Key.Time) >= maxBaseAge {
		return false
	}
	return !l.env.Replicated || l.distance(state.MixedAt) >= upgradeWait
}

// distance returns how far a time is from now. Another node's clock can have put it in the future.
func (l *Shipper) distance(millis int64) time.Duration {
	return time.UnixMilli(l.now()).Sub(time.UnixMilli(millis)).Abs()
}

// encodeIncrement returns the increment from a base to full. It downloads a base that this process has not seen.
func (l *Shipper) encodeIncrement(ctx context.Context, base bucket.Key, full *bucket.Meta) (bucket.Key, []byte, error) {
	if l.base.key != base {
		m, err := catalog.ReadBase(ctx, l.env.Store, base)
		if err != nil {
			return bucket.Key{}, nil, err
		}
		l.base = digestOf(m)
	}
	m := *full
	m.Key.ID = bucket.IncrementID(base)
	m.Increment = &bucket.Increment{Base: base}
	m.Metadata, m.Increment.DeletedMetrics = difference(l.base.metadata, full.Metadata, metadataSum)
	m.Records, m.Increment.DeletedRecords = difference(l.base.records, full.Records, recordSum)
	data, err := m.Encode()
	return m.Key, data, err
}

// metaDigest describes a full Meta with much less memory.
type metaDigest struct {
	key               bucket.Key
	metadata, records map[string]itemSum
}

// itemSum is the checksum of a record, or of the metadata of a metric.
type itemSum = [sha256.Size]byte

func metadataSum(md model.Metadata) (name string, _ itemSum) {
	return md.Metric, sha256.Sum256(fmt.Appendf(nil, "%q %q %q", md.Type, md.Help, md.Unit))
}

func recordSum(r model.Record) (name string, _ itemSum) {
	return r.Key, sha256.Sum256(fmt.Appendf(nil, "%d %s", r.Rev, r.Value))
}

func digestOf(m *bucket.Meta) metaDigest {
	return metaDigest{m.Key, sumsOf(m.Metadata, metadataSum), sumsOf(m.Records, recordSum)}
}

func sumsOf[T any](items []T, sumOf func(T) (string, itemSum)) map[string]itemSum {
	sums := make(map[string]itemSum, len(items))
	for _, item := range items {
		name, sum := sumOf(item)
		sums[name] = sum
	}
	return sums
}

// difference returns the items that are not in base or differ from it, and the names that only base has.
func difference[T any](base map[string]itemSum, items []T, sumOf func(T) (string, itemSum)) (changed []T, deleted []string) {
	rest := maps.Clone(base)
	for _, item := range items {
		name, sum := sumOf(item)
		if base[name] != sum {
			changed = append(changed, item)
		}
		delete(rest, name)
	}
	return changed, slices.Sorted(maps.Keys(rest))
}

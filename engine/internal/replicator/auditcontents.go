package replicator

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"slices"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/shard/objstore"
)

const (
	// auditReads and auditBytes are the number of objects that an audit downloads, and their average total size.
	// Objects up to smallObject and overwritten ones are not limited by their size.
	auditReads, auditBytes, smallObject = 8, 32 << 20, 1 << 20
	// recheckInterval is the minimum time between two downloads of an object that has not changed.
	recheckInterval = 24 * time.Hour
)

// auditedObject is an object that exists, and the finding that receives its problem.
type auditedObject struct {
	listed catalog.Object
	catalog.Ref
	finding    *auditFinding
	wasCorrupt bool
}

// contentChecker downloads and verifies a limited part of the backup in each audit.
type contentChecker struct {
	env    *Env
	checks map[bucket.Key]*contentCheck
	credit int64 // bytes; negative after a large object
}

type contentCheck struct {
	listed catalog.Object
	due    time.Time // objects are read in this order; zero for an overwritten one
	err    error     // of the last read
}

// check verifies the objects that are due, and adds the known corruption of all objects to their findings.
func (c *contentChecker) check(ctx context.Context, objects []auditedObject) error {
	now := c.env.Clock.Now()
	c.schedule(objects, now)
	slices.SortStableFunc(objects, func(a, b auditedObject) int { return c.checks[a.Key].due.Compare(c.checks[b.Key].due) })
	c.credit = min(c.credit+auditBytes, auditBytes)
	reads, done := 0, map[bucket.Key]bool{}
	for _, o := range objects {
		check := c.checks[o.Key]
		// Corruption is confirmed regardless of the limits: after a restart, or if an upload may have repaired it.
		confirm := o.wasCorrupt && (check.err == nil || o.Key.Kind != bucket.KindTier)
		affordable := c.credit > 0 || o.Size <= smallObject || check.due.IsZero()
		if !done[o.Key] && (confirm || !check.due.After(now) && reads < auditReads && affordable) {
			err := c.verify(ctx, o)
			if catalog.IsUnusable(err) { // It may have been corrupted in transit.
				err = c.verify(ctx, o)
			}
			if err != nil && !catalog.IsUnusable(err) {
				return err
			}
			check.err, check.due, done[o.Key] = err, now.Add(recheckInterval), true
			reads, c.credit = reads+1, c.credit-o.Size
		}
		if f := o.finding; check.err != nil && f.add(o.Key, check.err) == nil && len(f.Corrupt) < maxCorruptKeys {
			f.Corrupt = append(f.Corrupt, o.Key)
		}
	}
	return nil
}

// schedule makes c.checks contain exactly the objects. New ones queue behind the others. Strandline does not
// change objects, so those that were overwritten come first.
func (c *contentChecker) schedule(objects []auditedObject, now time.Time) {
	checks := map[bucket.Key]*contentCheck{}
	for _, o := range objects {
		switch old := c.checks[o.Key]; {
		case old == nil: // Of the objects that are new together, as after a restart, the most recently modified comes first.
			checks[o.Key] = &contentCheck{listed: o.listed, due: now.Add(-time.Duration(o.listed.Modified / 1000))}
		case old.listed != o.listed:
			checks[o.Key] = &contentCheck{listed: o.listed}
		default:
			checks[o.Key] = old
		}
	}
	c.checks = checks
}

func (c *contentChecker) verify(ctx context.Context, o auditedObject) error {
	store := c.env.Store
	switch o.Key.Kind {
	case bucket.KindState:
		_, err := catalog.ReadState(ctx, store, o.listed)
		return err
	case bucket.KindMeta:
		_, err := catalog.ReadMeta(ctx, store, o.listed)
		return err
	case bucket.KindLog:
		b := make([]byte, o.Size)
		if err := objstore.ReadAt(ctx, store, o.Key.String(), b, 0); err != nil {
			return err
		}
		_, err := bucket.DecodeSegment(o.Key, b)
		for _, s := range o.Segment.Sections {
			if err == nil {
				err = o.Segment.Entries(s, b[s.Offset:s.Offset+s.Size], func(bucket.Entry) error { return nil })
			}
		}
		return err
	}
	r, err := store.Get(ctx, o.Key.String(), 0, o.Size)
	if err != nil {
		return err
	}
	defer r.Close()
	sum := sha256.New()
	if _, err = io.Copy(sum, objstore.Exactly(r, o.Size)); err == nil && hex.EncodeToString(sum.Sum(nil)) != o.SHA256 {
		err = catalog.Corrupt(o.Key, "SHA-256 mismatch")
	}
	return err
}

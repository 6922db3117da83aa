package standby

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// basePrefix starts the keys of the records that have the digest of each document as the peer has it.
	basePrefix = engine.TailRecordPrefix + "standby-base/"
	// maxMessageBytes is the size of the documents at which a message ends. Proxies often limit a request to 1 MiB.
	maxMessageBytes = 384 << 10
	// changeOverhead approximates the bytes of JSON per document.
	changeOverhead = 32
)

// The digests that are not those of a value.
const (
	absent  = ""
	unknown = "?"
)

// kind determines how a record reaches the peer.
type kind int

const (
	notMirrored kind = iota
	userDocument
	serverState // unlike a userDocument, it is never taken from a former primary
)

// creationKey determines the default labels of OTLP samples. Its absence must be mirrored too, because a new store has it.
func creationKey() string { return engine.CreationRecord(0).Key }

// kindOf returns the kind of a record. Sessions, the retention policy and running backfills belong to one side.
func kindOf(key string) kind {
	first, _, _ := strings.Cut(key, "/")
	switch strings.TrimPrefix(first, "team-") {
	case "stored", "stored-versions", "dashboards", "dashboard-versions", "dashboard-shares", "drops":
		return userDocument
	case "alerts":
		if strings.HasPrefix(key, "alerts/sub") {
			return userDocument
		}
		return serverState
	case "rules", "webhook", "drop-changes", "backfill-deletions", "creation":
		return serverState
	}
	return notMirrored
}

func digestOf(c model.Change) string {
	if c.Delete {
		return absent
	}
	return fmt.Sprintf("%.16x", sha256.Sum256(c.Value))
}

// setBase returns the change that records the digest of a document on a peer.
func setBase(peer, key, digest string) model.Change {
	hashed := fmt.Sprintf("%s%.16x", basePrefix, sha256.Sum256([]byte(key))) // The key can have the maximum length.
	if digest == absent && key != creationKey() {
		return model.Change{Key: hashed, Delete: true}
	}
	return model.Change{Key: hashed, Value: []byte(peer + " " + digest + " " + key)}
}

// documents is a snapshot of the mirrored records and of their bases, by key.
type documents struct {
	peer    string
	current map[string]model.Record
	base    map[string]string
}

func loadDocuments(all []model.Record, peer string) *documents {
	d := &documents{peer: peer, current: map[string]model.Record{}, base: map[string]string{creationKey(): unknown}}
	for _, r := range all {
		if kindOf(r.Key) != notMirrored {
			d.current[r.Key] = r
		}
		if !strings.HasPrefix(r.Key, basePrefix) {
			continue
		}
		owner, rest, _ := strings.Cut(string(r.Value), " ")
		digest, key, _ := strings.Cut(rest, " ")
		if owner != peer {
			digest = unknown
		}
		d.base[key] = digest
	}
	return d
}

// asChange returns the change that gives another store the current state of a document.
func (d *documents) asChange(key string) model.Change {
	r, exists := d.current[key]
	return model.Change{Key: key, Value: r.Value, Delete: !exists}
}

// digestCache has the digests of the documents by key and revision, so that a round does not hash all of them.
type digestCache map[model.Guard]string

// unsent returns the documents that the peer may lack, oldest first. It replaces the cache.
func (d *documents) unsent(cache *digestCache) (changes []model.Change) {
	digests := make(digestCache, len(d.current))
	for key, r := range d.current {
		version := model.Guard{Key: key, Rev: r.Rev}
		digest, cached := (*cache)[version]
		if !cached {
			digest = digestOf(d.asChange(key))
		}
		digests[version] = digest
		if digest != d.base[key] {
			changes = append(changes, d.asChange(key))
		}
	}
	*cache = digests
	for key, digest := range d.base {
		if c := d.asChange(key); c.Delete && digest != absent {
			changes = append(changes, c)
		}
	}
	// The state of a webhook has the revision of its messages, and must not arrive without them. Its key is lower.
	slices.SortFunc(changes, func(a, b model.Change) int {
		return cmp.Or(cmp.Compare(d.current[a.Key].Rev, d.current[b.Key].Rev), strings.Compare(b.Key, a.Key))
	})
	return changes
}

// merge returns the change with which a side applies the documents of its peer. A primary keeps those that it has
// changed too, and later sends them. conflicts are the keys of such user documents.
func (d *documents) merge(role Role, changes []model.Change) (merged model.RecordChange, conflicts []string) {
	for _, c := range changes {
		ours := digestOf(d.asChange(c.Key))
		theirs := digestOf(c)
		merged.Changes = append(merged.Changes, setBase(d.peer, c.Key, theirs))
		switch {
		case ours == theirs:
		case role == Standby, kindOf(c.Key) == userDocument && ours == d.base[c.Key]:
			merged.Guards = append(merged.Guards, model.Guard{Key: c.Key, Rev: d.current[c.Key].Rev})
			merged.Changes = append(merged.Changes, c)
		case kindOf(c.Key) == userDocument:
			conflicts = append(conflicts, c.Key)
		}
	}
	return merged, conflicts
}

// applyDocuments stores the documents of a message.
func (s *Service) applyDocuments(ctx context.Context, v *view, changes []model.Change) error {
	merged, conflicts := loadDocuments(s.o.DB.Records(""), v.Peer).merge(v.Role, changes)
	next := v.state
	if len(conflicts) > 0 {
		next.Discarded = fmt.Sprintf("the former primary's changes of %d documents, such as %s, because this side has changed them too", len(conflicts), conflicts[0])
		next.DiscardedAt = s.o.Now().UnixMilli()
		s.o.Logger.Warn("both sides of the standby pair have changed documents; keeping the versions of this side", "records", conflicts)
	}
	return s.save(ctx, v, next, merged)
}

// sendDocuments sends the documents that have changed, and returns their number.
func (l *leader) sendDocuments(ctx context.Context, v *view) (int, error) {
	changes := loadDocuments(l.o.DB.Records(""), v.Peer).unsent(&l.digests)
	size := 0
	first := 0
	for i, c := range changes {
		size += changeOverhead + len(c.Key) + len(c.Value)
		if size < maxMessageBytes && i < len(changes)-1 {
			continue
		}
		if err := l.sendChanges(ctx, v, changes[first:i+1]); err != nil {
			return first, fmt.Errorf("send rules, dashboards and the state of alerts: %w", err)
		}
		size = 0
		first = i + 1
	}
	return len(changes), nil
}

// sendChanges sends one message. Its bases are unknown meanwhile, because the response can be lost.
func (l *leader) sendChanges(ctx context.Context, v *view, changes []model.Change) error {
	peer, err := l.peer.send(ctx, &message{From: l.report()})
	if err != nil {
		return err
	}
	before := model.RecordChange{Guards: []model.Guard{{Key: stateKey, Rev: v.rev}}}
	after := model.RecordChange{Guards: before.Guards}
	for _, c := range changes {
		before.Changes = append(before.Changes, setBase(v.Peer, c.Key, unknown))
		after.Changes = append(after.Changes, setBase(v.Peer, c.Key, digestOf(c)))
	}
	if err := l.o.DB.ChangeRecords(ctx, &before); err != nil {
		return err
	}
	if _, err := l.peer.send(ctx, &message{From: l.report(), Documents: changes, Revision: peer.Revision}); err != nil {
		return err
	}
	return l.o.DB.ChangeRecords(ctx, &after)
}

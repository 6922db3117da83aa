package standby

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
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

var baseTable = recordtable.Raw[string](basePrefix)

// creationKey determines the default labels of written series. Its absence must be mirrored too, because a new store has it.
func creationKey() string { return engine.CreationRecord(0).Key }

// hasDocuments reports whether any of the records is the work of a user.
func hasDocuments(records iter.Seq[model.Record]) bool {
	for r := range records {
		if recordtable.IsDocument(r.Key) {
			return true
		}
	}
	return false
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
	change, _ := baseTable.Put(hashed, peer+" "+digest+" "+key) // The key is in the table.
	return change
}

// documentsVersion changes whenever the result of loadDocuments does: a write raises the revision, and a deletion
// lowers the count.
type documentsVersion struct {
	peer  string
	count int
	rev   uint64
}

func versionOf(records iter.Seq[model.Record], peer string) documentsVersion {
	version := documentsVersion{peer: peer}
	for r := range records {
		if strings.HasPrefix(r.Key, basePrefix) || recordtable.IsMirrored(r.Key) {
			version.count++
			version.rev = max(version.rev, r.Rev)
		}
	}
	return version
}

// documents is a snapshot of the mirrored records and of their bases, by key. Its values must not be modified.
type documents struct {
	peer    string
	current map[string]model.Record
	base    map[string]string
}

func loadDocuments(records iter.Seq[model.Record], peer string) *documents {
	d := &documents{peer: peer, current: map[string]model.Record{}, base: map[string]string{creationKey(): unknown}}
	for r := range records {
		if recordtable.IsMirrored(r.Key) {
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
		case role == Standby, recordtable.IsDocument(c.Key) && ours == d.base[c.Key]:
			merged.Guards = append(merged.Guards, model.Guard{Key: c.Key, Rev: d.current[c.Key].Rev})
			merged.Changes = append(merged.Changes, c)
		case recordtable.IsDocument(c.Key):
			conflicts = append(conflicts, c.Key)
		}
	}

	if role == Standby && hasKey(changes, creationKey()) {
		merged.Changes = append(merged.Changes, d.discardOwnDefaults(changes)...)
	}
	return merged, conflicts
}

// discardOwnDefaults returns the deletions of the creation records that are neither from the primary nor among its changes.
// A new standby has recorded its own defaults, and a primary of an older version does not know these keys.
func (d *documents) discardOwnDefaults(changes []model.Change) (deletions []model.Change) {
	for key := range d.current {
		isOwn := strings.HasPrefix(key, engine.CreationPrefix) && d.base[key] != digestOf(d.asChange(key))
		if isOwn && !hasKey(changes, key) {
			deletions = append(deletions, model.Change{Key: key, Delete: true})
		}
	}
	return deletions
}

func hasKey(changes []model.Change, key string) bool {
	return slices.ContainsFunc(changes, func(c model.Change) bool { return c.Key == key })
}

// applyDocuments stores the documents of a message.
func (s *Service) applyDocuments(ctx context.Context, v *view, changes []model.Change) error {
	merged, conflicts := loadDocuments(s.o.DB.AllRecords(), v.Peer).merge(v.Role, changes)
	next := v.state
	if len(conflicts) > 0 {
		next.Discarded = fmt.Sprintf("the former primary's changes of %d documents, such as %s, because this side has changed them too", len(conflicts), conflicts[0])
		next.DiscardedAt = s.o.Node.Now().UnixMilli()
		s.o.Logger.Warn("both sides of the standby pair have changed documents; keeping the versions of this side", "records", conflicts)
	}
	return s.save(ctx, v, next, merged)
}

// unsentDocuments returns the documents that the peer may lack. It does not load them while none has changed.
func (l *leader) unsentDocuments(records iter.Seq[model.Record], peer string) []model.Change {
	version := versionOf(records, peer) // First, so that the next round detects a concurrent change.
	if version == l.synchronized {
		return nil
	}
	changes := loadDocuments(records, peer).unsent(&l.digests)
	if len(changes) == 0 {
		l.synchronized = version
	}
	return changes
}

// sendDocuments sends the documents that have changed, and returns their number.
func (l *leader) sendDocuments(ctx context.Context, v *view) (int, error) {
	changes := l.unsentDocuments(l.o.DB.AllRecords(), v.Peer)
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

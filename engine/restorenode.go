package engine

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/restore"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// RestoreNode limits a restore to the shards of one cluster node. See cluster.NewRestoreNode.
//
// Cluster only.
type RestoreNode interface {
	// Shards returns the shards to restore, out of count.
	Shards(count int) []int
	// Finish must durably mark the data directory as that of a cluster node, because it lacks the other
	// shards. The directory cannot be opened before Finish has succeeded. It is called again if the restore is.
	Finish(*RestoredPart) error
}

// RestoredPart identifies the data that one node has restored. Nodes have the same data if their Digest is
// equal, and their entries for each shard that they have in common.
type RestoredPart struct {
	Source   string                `json:"source"`   // the backup and its time, for messages
	Digest   string                `json:"digest"`   // of the source, the layout, the metric metadata and the records
	Revision uint64                `json:"revision"` // of the records
	Shards   map[int]RestoredShard `json:"shards,omitempty"`
}

// RestoredShard identifies the contents of a restored shard.
type RestoredShard struct {
	Index   uint64 `json:"index"`             // of the last log entry
	Missing string `json:"missing,omitempty"` // a digest of the data that ObjectRestoreOptions.AllowMissing has omitted
}

// selectShards returns the shards of a node, or all of them if node is nil.
func selectShards(node RestoreNode, count int) (shards []int) {
	if node != nil {
		return node.Shards(count)
	}
	for i := range count {
		shards = append(shards, i)
	}
	return shards
}

// digestOf returns a short hash of the JSON encoding of values.
func digestOf(values ...any) (string, error) {
	b, err := json.Marshal(values)
	return fmt.Sprintf("%.12x", sha256.Sum256(b)), err
}

// objectTarget implements restore.Target.
type objectTarget struct {
	fs     vfs.FS
	dir    string
	node   RestoreNode // nil: a standalone data directory
	latest bool        // no time was requested
}

// Shards implements restore.Target.
func (t *objectTarget) Shards(count int) []int { return selectShards(t.node, count) }

// WriteMeta implements restore.Target.
func (t *objectTarget) WriteMeta(m *bucket.Meta, point int64) error {
	return restoreMeta(t.fs, t.dir, imageOf(m), point)
}

// Finish implements restore.Target.
func (t *objectTarget) Finish(r *restore.Result) (err error) {
	if t.node == nil {
		return nil
	}
	image := imageOf(r.Meta)
	source := fmt.Sprintf("store %s as of %s", r.Catalog.Listing[0].Store, utc(r.Plan.Point).Format(time.RFC3339Nano))
	if t.latest { // a shard can be ahead of the point
		source += fmt.Sprintf(" (the latest point, with writes up to %s)", utc(r.Plan.Newest).Format(time.RFC3339Nano))
	}
	part := &RestoredPart{Source: source, Revision: image.Rev, Shards: map[int]RestoredShard{}}
	if part.Digest, err = digestOf(source, r.Format, image); err != nil {
		return err
	}
	for _, i := range r.Shards {
		s := RestoredShard{Index: r.Indexes[i]}
		missing := slices.DeleteFunc(slices.Clone(r.Missing), func(m restore.Missing) bool { return m.Shard != i })
		for k := range missing {
			missing[k].Reason = "" // it can contain the ID of a request
		}
		if len(missing) > 0 {
			if s.Missing, err = digestOf(missing); err != nil {
				return err
			}
		}
		part.Shards[i] = s
	}
	return t.node.Finish(part)
}

// imageOf returns the prepared image of a continuous backup. It is the same on every node.
func imageOf(m *bucket.Meta) *MetaImage {
	metadata := slices.SortedFunc(slices.Values(m.Metadata), func(a, b model.Metadata) int { return cmp.Compare(a.Metric, b.Metric) })
	return prepareImage(&MetaImage{Metadata: metadata, Records: slices.Clone(m.Records), Rev: m.Key.Seq})
}

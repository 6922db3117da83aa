package relabeler

import (
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// RenameReplicas stores model.OperatorReplicaLabel as replicaLabel in the series of b. Before it allocates memory, it
// calls reserve with the number of bytes that it needs, and returns its error. Unless it fails, the caller must release the Change.
func (r *Relabeler) RenameReplicas(b *model.Batch, replicaLabel string, reserve func(total int64) error) (Change, error) {
	keyBytes := 0
	for i := range b.Series {
		keyBytes += len(b.Series[i].Key) + len(replicaLabel)
	}
	items := len(b.Series) + len(b.Metadata)
	if err := reserve(int64(keyBytes + items*itemBytes)); err != nil {
		return Change{}, err
	}

	j := r.jobs.Get()
	j.keys = slices.Grow(j.keys, keyBytes)
	out := &j.out
	*out = model.Batch{Series: out.Series, Metadata: append(out.Metadata, b.Metadata...), T: b.T, V: b.V, ST: b.ST, Hist: b.Hist, Exemplars: b.Exemplars}
	for _, s := range b.Series {
		start := len(j.keys)
		j.keys = model.AppendKeyRenamingReplica(j.keys, s.Key, replicaLabel)
		s.Key = slices.Clip(j.keys[start:])
		out.Series = append(out.Series, s)
	}
	for i := range items {
		j.sources = append(j.sources, i)
	}
	return Change{Batch: out, relabeler: r, job: j, inputSeries: len(b.Series)}, nil
}

package ingest

import (
	"context"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// renameReplicas stores the replica label of the Prometheus Operator as the server's own. The shard of a series
// ignores only one label, so HA deduplication cannot use both.
func (r *Request) renameReplicas(ctx context.Context, w *stagedBatch) error {
	hasLabel := func(s model.BatchSeries) bool { return model.HasOperatorReplica(s.Key) }
	if !slices.ContainsFunc(w.Series, hasLabel) {
		return nil
	}

	label, err := r.h.o.Naming.DecideReplicaLabel(ctx)
	if err != nil || label == "" {
		return err
	}

	reserve := func(total int64) error { return r.budget.grow(&r.replicaMemory, total) }
	renamed, err := r.h.relabeler.RenameReplicas(w.Batch, label, reserve)
	if err != nil {
		return err
	}
	w.apply(renamed)
	return nil
}

// KeyAfterRelabeling returns the key under which Append stores a series, or nil if the series is dropped.
func (h *Handler) KeyAfterRelabeling(key []byte) []byte {
	key = h.relabeler.Key(key)
	if !model.HasOperatorReplica(key) {
		return key
	}
	if label := h.o.Naming.ReplicaLabel(); label != "" {
		return model.AppendKeyRenamingReplica(nil, key, label)
	}
	return key
}

package migrate

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/importplan"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/samplediff"
	"github.com/strandline-db/strandline/shard/model"
)

// alignOperatorReplicas makes both servers return the same series if the source has stored model.OperatorReplicaLabel,
// and the destination renames it. Each replica is then read separately, under the destination's label.
func alignOperatorReplicas(ctx context.Context, source, destination *sampleSource) (aligned bool, err error) {
	label := destination.replicaLabel
	if label == "" || len(source.Ranges()) == 0 {
		return false, nil
	}

	var all samplediff.Part
	all.MinT = source.Ranges()[0].MinT
	all.MaxT = source.Ranges()[len(source.Ranges())-1].MaxT
	replicas, _, err := source.LabelValues(ctx, all, model.OperatorReplicaLabel)
	if err != nil || len(replicas) == 0 {
		return false, err
	}
	renames, err := importplan.RenamesOperatorReplica(ctx, destination.client, label)
	if err != nil || !renames {
		return false, err
	}

	source.renameReplicaTo = label
	anyReplica := labels.MustNewMatcher(labels.MatchRegexp, label, ".*") // Any matcher for it disables deduplication.
	source.match = append(source.match, anyReplica)
	destination.match = append(destination.match, anyReplica)
	return true, nil
}

// renamingReplicas returns an emit function that renames model.OperatorReplicaLabel as a server with replicaLabel does.
func renamingReplicas(replicaLabel string, emit func(*model.Batch) error) func(*model.Batch) error {
	return func(b *model.Batch) error {
		renamed := *b
		renamed.Series = slices.Clone(b.Series)
		for i, s := range b.Series {
			renamed.Series[i].Key = model.AppendKeyRenamingReplica(nil, s.Key, replicaLabel)
		}
		return emit(&renamed)
	}
}

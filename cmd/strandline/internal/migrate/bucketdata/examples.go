package bucketdata

import (
	"context"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// Source is a set of external labels that the import adds to series.
type Source struct {
	External labels.Labels

	bucket *Bucket
	newest *step
}

// Sources returns the sources that have external labels other than replica labels.
func (b *Bucket) Sources() (sources []Source) {
	for _, s := range newestSteps(b.steps) {
		if external := s.blocks[0].external; !external.IsEmpty() {
			sources = append(sources, Source{External: external, bucket: b, newest: s})
		}
	}
	return sources
}

// Examples downloads the newest blocks of the source, and returns the final labels of up to n of their series.
func (s Source) Examples(ctx context.Context, n int) (examples []labels.Labels, err error) {
	b := s.bucket
	b.table = nil // The cache may close its blocks.
	err = catchDiskErrors("the blocks of "+s.newest.String(), func() error {
		t, err := b.loadTable(ctx, s.newest, func(int64) {})
		if err != nil {
			return err
		}
		n = min(n, len(t.series))
		for i := range n {
			members, err := t.members(t.series[i*len(t.series)/n], &b.options)
			if err != nil {
				return err
			}
			examples = append(examples, model.KeyLabels(members[0].key))
		}
		return nil
	})
	return examples, err
}

package wire

import (
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func limitedNames() Names {
	req := &model.SelectRequest{MinT: -1, MaxT: 5, Matchers: []*labels.Matcher{{Name: "job", Value: "node"}}, LabelLimit: 101}
	return Names{Life: 7, Query: 1, Label: "pod", Shards: []int{0, 3}, Request: req}
}

func TestLabelLimitIsOptional(t *testing.T) {
	m := limitedNames()
	d := Decode(PutNames(nil, m))
	require.Equal(t, m, d.Names())
	require.NoError(t, d.End())

	m.Request.LabelLimit = 0
	unlimited := PutSelect(PutBytes(PutUvarints(nil, 7, 1), "pod"), m.Shards, m.Request)
	require.Equal(t, unlimited, PutNames(nil, m))

	d = Decode(unlimited)
	require.Zero(t, d.Names().Request.LabelLimit)
	require.NoError(t, d.End())
}

func FuzzNames(f *testing.F) {
	f.Add(PutNames(nil, Names{Request: &model.SelectRequest{}}))
	f.Add(PutNames(nil, limitedNames()))
	f.Fuzz(func(t *testing.T, data []byte) {
		d := Decode(data)
		m := d.Names()
		if d.End() == nil {
			require.Equal(t, m, Decode(PutNames(nil, m)).Names())
		}
	})
}

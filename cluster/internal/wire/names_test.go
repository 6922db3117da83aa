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

func TestLabelLimitIsSentOnlyToNodesThatAcceptIt(t *testing.T) {
	m := limitedNames()
	d := Decode(PutNames(nil, m, Protocol{Version: ProtocolVersion}))
	require.Equal(t, m, d.Names())
	require.NoError(t, d.End())

	released := PutSelect(PutBytes(PutUvarints(nil, 7, 1), "pod"), m.Shards, m.Request)
	require.Equal(t, released, PutNames(nil, m, Protocol{Version: 2}))
	require.Equal(t, released, PutNames(nil, m, Protocol{}))

	d = Decode(released)
	require.Zero(t, d.Names().Request.LabelLimit)
	require.NoError(t, d.End())
}

func FuzzNames(f *testing.F) {
	f.Add(PutNames(nil, limitedNames(), Protocol{}))
	f.Add(PutNames(nil, limitedNames(), Protocol{Version: ProtocolVersion}))
	f.Fuzz(func(t *testing.T, data []byte) {
		d := Decode(data)
		m := d.Names()
		if d.End() == nil {
			require.Equal(t, m, Decode(PutNames(nil, m, Protocol{Version: ProtocolVersion})).Names())
		}
	})
}

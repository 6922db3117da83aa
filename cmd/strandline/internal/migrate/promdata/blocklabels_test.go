package promdata

import (
	"maps"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata/buckettest"
)

func TestThanosBlocksInDataDirectory(t *testing.T) {
	dir := t.TempDir()
	series := []buckettest.Series{{
		Labels:  labels.FromStrings("__name__", "m", "cluster", "own"),
		Samples: []buckettest.Sample{{T: began, V: 1}},
	}}
	buckettest.Write(t, dir,
		buckettest.Block{Dir: "A", MinT: began, MaxT: began + hour, Labels: map[string]string{"cluster": "a"}, Series: series},
		buckettest.Block{Dir: "B", MinT: began + 2*hour, MaxT: began + 3*hour, Resolution: hour},
	)
	got, _, damage := emitted(t, dir, Options{BlockLabels: true, MaxT: began + hour})
	require.NoError(t, damage, "the downsampled block is outside the time range")
	require.Equal(t, []string{`{__name__="m", cluster="a"}`}, slices.Collect(maps.Keys(got)), "the block's label overrides the series' own")

	_, _, damage = emitted(t, dir, Options{})
	require.ErrorContains(t, damage, "downsampled blocks cannot be imported")
}

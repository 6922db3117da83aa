package pushgroups

import (
	"maps"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestKeyGetsOnlyTheGroupingLabelsThatItLacks(t *testing.T) {
	names := []string{"A", "a", "ab", "z"}
	subset := func(bits int, value string) map[string]string {
		ls := map[string]string{}
		for i, name := range names {
			if bits&(1<<i) != 0 {
				ls[name] = value
			}
		}
		return ls
	}

	for groupBits := range 1 << len(names) {
		p := NewPush(ReplaceGroup, Sender{}, subset(groupBits, "group"), 0)
		for ownBits := range 1 << len(names) {
			own, want := subset(ownBits, "own"), subset(groupBits, "group")
			maps.Copy(want, own)

			got := p.appendWithGroupingLabels([]byte("prefix"), model.AppendKey(nil, labels.FromMap(own)))
			require.Equal(t, model.AppendKey([]byte("prefix"), labels.FromMap(want)), got)
		}
	}
}

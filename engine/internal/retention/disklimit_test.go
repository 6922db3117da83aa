package retention

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCommonDiskLimit(t *testing.T) {
	for name, c := range map[string]struct {
		peer *Report
		want int64
	}{
		"smaller disk":   {&Report{DiskLimit: 40}, 40},
		"larger disk":    {&Report{DiskLimit: 160}, 80},
		"with a tier":    {&Report{DiskLimit: noLimit}, 80},
		"down":           {nil, 0},
		"older release":  {&Report{}, 0},
		"explicit limit": {&Report{DiskLimit: 80, Settings: policyID{Bytes: 10}}, 0},
		"proposed limit": {&Report{DiskLimit: 80, Proposed: policyID{Bytes: 10}}, 0},
	} {
		require.Equal(t, c.want, commonDiskLimit(&Report{DiskLimit: 80}, map[string]*Report{"n2": c.peer}), name)
	}
}

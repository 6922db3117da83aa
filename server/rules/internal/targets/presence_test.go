package targets

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Each character stands for 10 seconds. A sample is v for a value and s for a stale marker, and a presence has its initial.
func TestPresenceAt(t *testing.T) {
	for name, c := range map[string]struct {
		samples, want string
		window        time.Duration
	}{
		"regular":                       {samples: ".vvvv..", want: "NCCCCOO"},
		"a range needs two samples":     {samples: ".vvvv", want: "NNCCC", window: time.Minute},
		"one missing sample is bridged": {samples: "vvv.vvv", want: "CCCCCCC"},
		"but not by a short range":      {samples: "vvv.vvvv", want: "NCCIIICC", window: 20 * time.Second},
		"a gap":                         {samples: "vvv...vv", want: "CCCIIICC"},
		"stale markers":                 {samples: "vvs.svvs.", want: "CCEEECCEE"},
		"a gap before a stale marker":   {samples: "vvv...s.", want: "CCCIIIEE"},
		"only a stale marker":           {samples: ".s.", want: "NEE"},
		"the only step is a gap":        {samples: "v.......v", want: "IIIIIIIIC"},
	} {
		var r TimelineReader
		r.reset()
		for i, sample := range c.samples {
			if sample != '.' {
				r.add(int64(i)*10_000, sample == 's')
			}
		}
		timeline := r.finish()

		var got strings.Builder
		for i := range len(c.samples) {
			got.WriteByte("NCIOE"[timeline.PresenceAt(time.Unix(int64(i)*10, 0), c.window)])
		}
		require.Equal(t, c.want, got.String(), name)
	}
}

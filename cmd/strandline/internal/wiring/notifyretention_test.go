package wiring

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
)

func TestWithheldNotificationNamesTheEffect(t *testing.T) {
	for want, w := range map[string]engine.Withheld{
		"an unknown number of samples":      {Incomplete: true},
		"delete 3 and downsample 2 samples": {Samples: 5, Downsampled: 2},
		"6m is six minutes":                 {},
		"delete 5 samples":                  {Samples: 5},
		"exceeds retention-bytes":           {Samples: 5, OverLimit: true},
		"no samples expire by age":          {Samples: 5, Overdue: true},
	} {
		text := withheldNotification(&w)
		require.Contains(t, text, want)
		require.Contains(t, text, "`strandline retention confirm`")
	}
}

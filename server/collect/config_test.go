package collect

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/config"
)

func TestDefaultScrapeLimits(t *testing.T) {
	for maxBodyBytes, want := range map[int64]int64{32 << 20: 1 << 30, 2 << 30: 2 << 30} {
		c, err := Load(&config.Config{ScrapeTargets: []string{"a.invalid:9100"}, MaxBodyBytes: maxBodyBytes})
		require.NoError(t, err)
		require.EqualValues(t, want, c.file.Jobs["static"].BodySizeLimit)
		require.EqualValues(t, want/32, c.file.Jobs["static"].SampleLimit)
	}
}

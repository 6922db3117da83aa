package providers

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/consul"
	"github.com/prometheus/prometheus/discovery/dns"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/stretchr/testify/require"
)

func TestPartialResultsAreIncomplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		complete := func(c discovery.Config, wait time.Duration, sources ...string) bool {
			p := &syncProgress{sources: map[string]bool{}}
			for _, source := range sources {
				p.record([]*targetgroup.Group{{Source: source}})
			}
			time.Sleep(wait)
			return p.complete(&providerRunner{provider: &provider{Config: c}})
		}
		for _, c := range []discovery.Config{&dns.SDConfig{Names: []string{"a", "b"}}, &consul.SDConfig{Services: []string{"a", "b"}}} {
			require.False(t, complete(c, time.Hour, "a", "a"), c.Name())
			require.True(t, complete(c, 0, "a", "b"), c.Name())
		}
		require.False(t, complete(&consul.SDConfig{}, time.Hour))
		require.False(t, complete(&consul.SDConfig{}, 0, "a"))
		require.True(t, complete(&consul.SDConfig{}, consulQuietTime, "a"))
	})
}

package wiring

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
)

func TestBlockedGathererFailsAndRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proceed := make(chan struct{}, 2)
		defer close(proceed)
		var calls atomic.Int64
		g := &timedGatherer{next: prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
			families := make([]*dto.MetricFamily, calls.Add(1))
			<-proceed
			return families, nil
		})}
		for range 2 {
			_, err := g.Gather()
			require.ErrorIs(t, err, errGatherTimeout)
		}
		require.EqualValues(t, 1, calls.Load())

		proceed <- struct{}{}
		synctest.Wait()
		proceed <- struct{}{}
		families, err := g.Gather()
		require.NoError(t, err)
		require.Len(t, families, 2, "the result of the overdue call is outdated")
	})
}

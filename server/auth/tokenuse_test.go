package auth

import (
	"crypto/sha256"
	"encoding/hex"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
)

// withSecrets returns an Authenticator whose tokens all have the name "agent".
func withSecrets(t *testing.T, previous *Authenticator, secrets ...string) *Authenticator {
	o := &Options{Previous: previous}
	for _, secret := range secrets {
		sum := sha256.Sum256([]byte(secret))
		o.Tokens = append(o.Tokens, Token{Name: "agent", Hash: hex.EncodeToString(sum[:]), Role: Write})
	}

	a, err := New(o)
	require.NoError(t, err)
	return a
}

// lastUses returns the exported times by position.
func lastUses(t *testing.T, a *Authenticator) map[string]int64 {
	ch := make(chan prometheus.Metric, len(a.tokenList))
	a.CollectMetrics(ch)
	close(ch)

	times := map[string]int64{}
	for metric := range ch {
		var m dto.Metric
		require.NoError(t, metric.Write(&m))
		times[m.GetLabel()[1].GetValue()] = int64(m.GetGauge().GetValue())
	}
	return times
}

func TestRotationCanBeObserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now().Unix()
		a := withSecrets(t, nil, "old")
		_, err := a.Identify("Bearer old")
		require.NoError(t, err)

		a = withSecrets(t, a, "old", "new")
		require.Equal(t, map[string]int64{"1": start, "2": 0}, lastUses(t, a))

		time.Sleep(time.Minute)
		_, err = a.Identify("Token new")
		require.NoError(t, err)
		require.Equal(t, map[string]int64{"1": start, "2": start + 60}, lastUses(t, a))

		a = withSecrets(t, withSecrets(t, a, "new"), "new")
		require.Equal(t, map[string]int64{"1": start + 60}, lastUses(t, a))

		id, err := a.Identify("Bearer old")
		require.ErrorIs(t, err, ErrFormerToken)
		require.EqualError(t, err, ErrDenied.Error(), "the message must equal that for an unknown token")
		require.Equal(t, Identity{Name: "agent"}, id)

		id, err = withSecrets(t, a, "new", "old").Identify("Bearer old")
		require.NoError(t, err)
		require.Equal(t, Write, id.Role)
	})
}

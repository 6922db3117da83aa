package checkpoint

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
)

func minute(n int) time.Time { return time.Unix(int64(60*n), 0).UTC() }

func pending(active, evaluated int) alertstate.Entry {
	return alertstate.Entry{Alert: alertstate.Alert{State: alertstate.Pending, ActiveAt: minute(active)}, EvaluatedAt: minute(evaluated)}
}

func firing(sent int) alertstate.Entry {
	return alertstate.Entry{Alert: alertstate.Alert{State: alertstate.Firing, FiredAt: minute(20), LastSentAt: minute(sent)}}
}

func TestResume(t *testing.T) {
	const ignored = -1
	circumstances := Circumstances{Now: minute(100), Tolerance: time.Hour, ExpectedAge: 2 * time.Minute}
	for name, c := range map[string]struct {
		saved  alertstate.Entry
		active int
	}{
		"a recent timer continues":                   {pending(95, 99), 95},
		"unexplained time does not count":            {pending(90, 94), 94},
		"a timer starts again after a whole for":     {pending(80, 88), ignored},
		"an elapsed timer continues":                 {pending(50, 70), 50},
		"a timer beyond the tolerance is ignored":    {pending(10, 39), ignored},
		"a firing alert without a start time":        {firing(41), 10},
		"a firing alert beyond the tolerance":        {firing(39), ignored},
		"a time from a clock that was ahead is kept": {pending(105, 110), 105},
	} {
		got, ok := Resume(c.saved, alertstate.Rule{For: 10 * time.Minute}, circumstances)
		require.Equal(t, c.active != ignored, ok, name)
		if ok {
			require.Equal(t, minute(c.active), got.ActiveAt, name)
		}
	}
}

func TestEncodeOmitsPendingAlertsFirst(t *testing.T) {
	rule := Rule{Name: "A", ID: "1", Alerts: []alertstate.Entry{firing(30)}}
	for i := range 100 {
		e := pending(1, 2)
		e.Labels = labels.FromStrings("i", fmt.Sprint(i))
		rule.Alerts = append([]alertstate.Entry{e}, rule.Alerts...)
	}
	c := Checkpoint{Rules: []Rule{rule}, Complete: true}

	for maxBytes, wantComplete := range map[int]bool{1000: false, 100_000: true} {
		encoded, omitted := c.Encode(maxBytes)
		require.LessOrEqual(t, len(encoded), maxBytes)
		decoded, err := Decode(encoded)
		require.NoError(t, err)
		require.Equal(t, wantComplete, decoded.Complete)
		require.Len(t, decoded.Rules[0].Alerts, 101-omitted)
		require.Equal(t, firing(30), decoded.Rules[0].Alerts[0])
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(`[{"rule":"A","labels":{"alertname":"A"},"fired":"2026-01-01T00:00:00Z","seen":"2999-01-01T00:00:00Z"}]`)
	f.Add(`[{"rule":"A","id":"1","value":"NaN","active":"2026-01-01T00:00:00Z","paused":-1,"unknown":"2026-01-01T00:00:00Z"},{"omitted":1}]`)
	count := func(c Checkpoint) (n int) {
		for _, r := range c.Rules {
			n += len(r.Alerts)
		}
		return n
	}

	f.Fuzz(func(t *testing.T, text string) {
		c, err := Decode([]byte(text))
		if err != nil {
			return
		}
		for _, r := range c.Rules {
			for _, e := range r.Alerts {
				e, _ = Resume(e, alertstate.Rule{For: time.Minute}, Circumstances{Now: minute(1), Tolerance: time.Hour})
				alertstate.Next(e, alertstate.Observation{At: minute(1), Result: alertstate.True}, alertstate.Rule{})
			}
		}

		encoded, omitted := c.Encode(math.MaxInt32)
		again, err := Decode(encoded)
		require.NoError(t, err)
		require.Equal(t, count(c), count(again)+omitted)
	})
}

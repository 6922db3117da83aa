package alertmanager

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/auth"
)

func FuzzDeliveryAlert(f *testing.F) {
	f.Add([]byte(`{"alertname":"A","job":"node"}`))
	f.Add([]byte(`{"alertname":"A","":"","a":null}`))
	f.Add([]byte(`{"alertname":1}`))
	f.Add([]byte(`null`))
	f.Fuzz(func(t *testing.T, text []byte) {
		alert, err := parseAlert(text)
		if err != nil {
			return
		}
		require.NotEmpty(t, alert.Map()[labels.AlertName])
	})
}

func FuzzSilenceRequest(f *testing.F) {
	for _, fields := range []string{
		`"labels":{"job":"node","env":""}`,
		`"matchers":[{"name":"pod","value":"web-.*","isRegex":true},{"name":"env","value":"prod","isEqual":false}]`,
		`"matchers":[{"name":"pod","value":".*","isRegex":true}]`,
		`"labels":{"job":"node"},"matchers":[{"name":"strandline_team","value":"a|","isRegex":true}]`,
	} {
		f.Add([]byte(`{` + fields + `,"duration":"1h","comment":"c"}`))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		now := time.Unix(1_800_000_000, 0)
		one, err := parseSilence(body, "ann", now)
		if err != nil {
			return
		}
		require.True(t, one.EndsAt.After(now), "the silence must end in the future")
		require.Equal(t, "ann", one.CreatedBy)
		require.False(t, selector(one.Matchers)(labels.EmptyLabels()), "the silence must require a label")
		for _, m := range one.Matchers {
			require.True(t, m.Name != auth.TeamLabel || m.isEquality(), "a request must not set the owner of a silence")
		}
	})
}

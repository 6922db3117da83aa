package rules

import (
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"reflect"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

// alertWithAllFields fails if alertJSON has a field that it does not set.
func alertWithAllFields(f *testing.F) alertJSON {
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0).In(time.FixedZone("", 3600)) }
	a := alertJSON{Labels: labels.FromStrings("a", "1"), Annotations: labels.FromStrings("b", "2"), State: "firing", ActiveAt: at(1),
		KeepFiringSince: at(2), Value: "1e+00", HeldSince: at(3), HeldBy: "x", SilentSince: at(4), HeldUntil: at(5), CannotSilence: true}
	for field, value := range reflect.ValueOf(a).Fields() {
		require.False(f, value.IsZero(), field.Name)
	}
	return a
}

func FuzzEncodingEqualsStandardLibrary(f *testing.F) {
	complete := alertWithAllFields(f)
	f.Add("a", "b")
	f.Add("<a&>", "\"\\\n\b\f\x00\x7f\u2028é")
	f.Add("a", "\xff")
	f.Fuzz(func(t *testing.T, name, value string) {
		ls := labels.FromStrings(name, value)
		alert := alertJSON{Labels: ls, ActiveAt: time.Unix(1, 500), HeldBy: value}
		rules := ruleList{alertingJSON{Annotations: ls, Alerts: []alertJSON{alert, {}, complete}}, recordingJSON{Labels: ls}, json.RawMessage(`{"a":1}`)}
		response := &successJSON{Data: ruleGroupsJSON{Groups: []groupJSON{{Rules: rules}}}}

		want, err := json.Marshal(response)
		require.NoError(t, err)
		got, err := jsonv2.Marshal(response, encodingOptions())
		require.NoError(t, err)
		require.JSONEq(t, string(want), string(got))
		require.NotContains(t, string(got), "<")
		require.True(t, utf8.Valid(got))
	})
}

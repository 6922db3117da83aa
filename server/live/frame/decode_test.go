package frame

import (
	"strings"
	"testing"
)

// TestLongFieldsAreNotRepeated: whichever fault is found first, the error names the rest of the
// request and leaves out what is too long.
func TestLongFieldsAreNotRepeated(t *testing.T) {
	fits := strings.Repeat("x", maxID)
	fill := strings.NewReplacer("FITS", fits, "LONG", fits+"x", "HUGE", strings.Repeat("x", maxMetric+1))
	for msg, want := range map[string][2]string{
		`{"op":"dance","id":"FITS"}`:                            {"dance", fits},
		`{"op":"dance","id":"LONG"}`:                            {"dance", ""},
		`{"op":"LONG","id":"a"}`:                                {"", "a"},
		`{"op":"subscribe","id":"LONG","query":"up"}`:           {OpSubscribe, ""},
		`{"op":"subscribe","id":"LONG","query":"up","subs":[]}`: {OpSubscribe, ""},
		`{"op":"subscribe","id":"LONG","stpe":"1s"}`:            {OpSubscribe, ""},
		`{"op":"resume","id":"LONG","query":"up"}`:              {OpResume, ""},
		`{"op":"unsubscribe","id":"LONG"}`:                      {OpUnsubscribe, ""},
		`{"op":"set","id":"LONG"}`:                              {OpSet, ""},
		`{"id":"LONG"} {}`:                                      {},
	} {
		if r, err := ParseRequest([]byte(fill.Replace(msg))); err == nil || [2]string{r.Op, r.ID} != want {
			t.Errorf("%s: got %q and %q, %v", msg, r.Op, r.ID, err)
		}
	}
	for msg, want := range map[string]Simple{
		`{"action":"LONG","metric":"up"}`:                   {Metric: "up"},
		`{"action":"dance","metric":"LONG"}`:                {"dance", fits + "x"},
		`{"action":"dance","metric":"HUGE"}`:                {Action: "dance"},
		`{"action":"subscribe","metric":"HUGE"}`:            {Action: OpSubscribe},
		`{"action":"subscribe","metric":"HUGE","op":"set"}`: {Action: OpSubscribe},
	} {
		if s, err := ParseSimple([]byte(fill.Replace(msg))); err == nil || s != want {
			t.Errorf("%s: got %+v, %v", msg, s, err)
		}
	}
}

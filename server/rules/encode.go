package rules

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"time"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/promjson"
)

// successJSON is the envelope of the Prometheus API.
type successJSON struct {
	Data     any      `json:"data"`
	Status   string   `json:"status"`
	Warnings []string `json:"warnings,omitempty"`
}

// encodingOptions returns the options with which jsonv2.Marshal equals json.Marshal. It then avoids reflection and maps for
// labels and alerts, which are most of a response.
func encodingOptions() jsonv2.Options {
	writeLabels := func(e *jsontext.Encoder, ls *labels.Labels) error {
		return writeValidUTF8(e, promjson.AppendLabels(e.AvailableBuffer(), *ls))
	}
	writeAlert := func(e *jsontext.Encoder, a *alertJSON) error {
		return writeValidUTF8(e, a.appendTo(e.AvailableBuffer()))
	}

	marshalers := jsonv2.JoinMarshalers(jsonv2.MarshalToFunc(writeLabels), jsonv2.MarshalToFunc(writeAlert))
	return jsonv2.JoinOptions(json.DefaultOptionsV1(), jsonv2.WithMarshalers(marshalers))
}

// writeValidUTF8 writes a value in which invalid bytes are replaced. A template can cut a character in half, and strict
// clients would then reject the whole response.
func writeValidUTF8(e *jsontext.Encoder, value []byte) error {
	if !utf8.Valid(value) {
		value = []byte(string([]rune(string(value))))
	}
	return e.WriteValue(value)
}

// appendTo appends the object that the tags of the fields describe.
func (a *alertJSON) appendTo(b []byte) []byte {
	b = promjson.AppendLabels(append(b, `{"labels":`...), a.Labels)
	b = promjson.AppendLabels(append(b, `,"annotations":`...), a.Annotations)
	b = promjson.AppendString(append(b, `,"state":`...), a.State)
	b = appendTime(b, `,"activeAt":`, a.ActiveAt)
	b = appendOptionalTime(b, `,"keepFiringSince":`, a.KeepFiringSince)
	b = promjson.AppendString(append(b, `,"value":`...), a.Value)

	b = appendOptionalTime(b, `,"heldSince":`, a.HeldSince)
	if a.HeldBy != "" {
		b = promjson.AppendString(append(b, `,"heldBy":`...), a.HeldBy)
	}
	b = appendOptionalTime(b, `,"silentSince":`, a.SilentSince)
	b = appendOptionalTime(b, `,"heldUntil":`, a.HeldUntil)

	if a.CannotSilence {
		b = append(b, `,"cannotSilence":true`...)
	}
	return append(b, '}')
}

func appendTime(b []byte, key string, t time.Time) []byte {
	b = append(append(b, key...), '"')
	return append(t.AppendFormat(b, time.RFC3339Nano), '"')
}

func appendOptionalTime(b []byte, key string, t time.Time) []byte {
	if t.IsZero() {
		return b
	}
	return appendTime(b, key, t)
}

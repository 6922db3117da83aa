package ingest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestJSONLineIsDecodedUntilItsFirstError(t *testing.T) {
	for field, element := range map[string]string{"exemplars": "0", "histograms": "0", "timestamps": "1.5"} {
		text := `{"metric":{},"` + field + `":[` + strings.Repeat(element+",", 1000) + element + "]}"

		var s jsonScanner
		require.Error(t, s.scan(text), field)
		line := s.line
		require.LessOrEqual(t, len(line.Exemplars)+len(line.Histograms)+len(line.Timestamps), 1, field)
	}
}

func TestJSONLineErrorsNameTheProblem(t *testing.T) {
	for text, want := range map[string]string{
		`[]`:                                  "unexpected array in place of a series object",
		`{"metric":{"a":1}}`:                  "unexpected number in metric.a",
		`{"timestamps":[1,1.5]}`:              "unexpected number 1.5 in timestamps.1",
		`{"timestamps":[true]}`:               "unexpected bool in timestamps.0",
		`{"timestamps":{}}`:                   "unexpected object in timestamps",
		`{"values":["x"]}`:                    `the value "x" is not a number`,
		`{"exemplars":[0]}`:                   "an exemplar must be an object",
		`{"exemplars":[{"timestamp":"1"}]}`:   "unexpected string in exemplars.0.timestamp",
		`{"histograms":[[1]]}`:                "a histogram must be a string",
		`{"histograms":["?"]}`:                "illegal base64 data at input byte 0",
		`{"values":[NaN],"timestamps":["1"]}`: "unexpected string in timestamps.0",
		`{"metric":{"a":"b"`:                  "unexpected EOF at byte 18",
	} {
		require.EqualError(t, new(jsonScanner).scan(text), want+": "+lineForm, text)
	}
}

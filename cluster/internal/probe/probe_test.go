package probe

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/health"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
)

// The encodings of sampleRequest and sampleResponse, as release 0.8.0 sends them.
const (
	encodedHealth   = "\x07\x15\x01\x09\x02am\x02sd\x01t\x01\x02n2\x02\x08\xd0\x0f\x04\x06"
	encodedRequest  = "\x02" + encodedHealth + "\x01"
	encodedResponse = "\x02" + encodedHealth + "\x06\x09\x01\x01\x01\x0c" + `{"new":true}`
)

func sampleRequest() Request {
	return Request{Retention: true, Health: health.Report{Life: 7, Starting: true, WrongClock: true, SpareBytes: new(int64(-5)),
		Conditions: health.Conditions{Alertmanager: "am", Discovery: "sd", Targets: "t", Discovering: true},
		Fsync:      health.FsyncTime{Low: 2, High: 3},
		Links:      map[string]health.Link{"n2": {Flapping: true, Outages: 4, RoundTrip: time.Microsecond}}}}
}

func sampleResponse() Response {
	return Response{Health: sampleRequest().Health, Now: 3, Settings: 9, FreeSeriesBytes: new(int64(-1)),
		HistoryFull: true, Retention: &engine.RetentionReport{New: true}}
}

func TestEncoding(t *testing.T) {
	request, err := DecodeRequest([]byte(encodedRequest))
	require.NoError(t, err)
	require.Equal(t, sampleRequest(), request)
	require.Equal(t, encodedRequest, string(request.Encode()))

	response, err := DecodeResponse([]byte(encodedResponse))
	require.NoError(t, err)
	require.Equal(t, sampleResponse(), response)
	b, err := response.Encode()
	require.NoError(t, err)
	require.Equal(t, encodedResponse, string(b))
}

func TestMalformedMessages(t *testing.T) {
	malformed := func(valid string) []string {
		texts := []string{valid + "\x00", "\x00" + valid[1:], "\x01" + valid[1:], "\x03" + valid[1:], `{"life":1}`}
		for i := range len(valid) {
			texts = append(texts, valid[:i])
		}
		return texts
	}
	for _, text := range malformed(encodedRequest) {
		_, err := DecodeRequest([]byte(text))
		require.ErrorIs(t, err, rpc.ErrMessage, "%q", text)
	}
	for _, text := range malformed(encodedResponse) {
		_, err := DecodeResponse([]byte(text))
		require.ErrorIs(t, err, rpc.ErrMessage, "%q", text)
	}
}

// TestAllHealthFieldsAreEncoded fails if a field is added to a report, but not to its encoding.
func TestAllHealthFieldsAreEncoded(t *testing.T) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[health.Report]()) {
		if field.Anonymous || field.Tag.Get("json") == "-" {
			continue
		}
		want := Request{Health: health.Report{Links: map[string]health.Link{}}}
		v := reflect.ValueOf(&want.Health).Elem().FieldByIndex(field.Index)
		for _, value := range []any{true, "a", uint64(1), new(int64(1)), health.FsyncTime{Low: 1, High: 2},
			map[string]health.Link{"n2": {Failing: true}, "n3": {}}} {
			if reflect.TypeOf(value) == field.Type {
				v.Set(reflect.ValueOf(value))
			}
		}
		require.False(t, v.IsZero(), "the test has no value for %s", field.Name)
		got, err := DecodeRequest(want.Encode())
		require.NoError(t, err)
		require.Equal(t, want, got, field.Name)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(encodedRequest))
	f.Add([]byte(encodedResponse))
	f.Fuzz(func(t *testing.T, b []byte) {
		if request, err := DecodeRequest(b); err == nil {
			again, err := DecodeRequest(request.Encode())
			require.NoError(t, err)
			require.Equal(t, request, again)
		}
		if response, err := DecodeResponse(b); err == nil {
			b, err := response.Encode()
			require.NoError(t, err)
			again, err := DecodeResponse(b)
			require.NoError(t, err)
			require.Equal(t, response.Health, again.Health)
		}
	})
}

func BenchmarkResponse(b *testing.B) {
	r := sampleResponse()
	r.Retention = nil
	for b.Loop() {
		message, _ := r.Encode() // only the retention report can fail
		if _, err := DecodeResponse(message); err != nil {
			b.Fatal(err)
		}
	}
}

package probe

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/health"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
)

// The encodings of sampleRequest and sampleResponse in each version.
const (
	healthV1   = "\x07\x15\x01\x09\x02am\x02sd\x01t\x01\x02n2\x02\x08\xd0\x0f"
	requestV1  = "\x01" + healthV1 + "\x01"
	responseV1 = "\x01" + healthV1 + "\x06\x09\x01\x01\x01\x0c" + `{"new":true}`

	healthV2   = healthV1 + "\x04\x06"
	requestV2  = "\x02" + healthV2 + "\x01"
	responseV2 = "\x02" + healthV2 + "\x06\x09\x01\x01\x01\x0c" + `{"new":true}`
)

func sampleRequest(version byte) Request {
	r := Request{Version: version, Retention: true, Health: health.Report{Life: 7, Starting: true, WrongClock: true, SpareBytes: new(int64(-5)),
		Conditions: health.Conditions{Alertmanager: "am", Discovery: "sd", Targets: "t", Discovering: true},
		Links:      map[string]health.Link{"n2": {Flapping: true, Outages: 4, RoundTrip: time.Microsecond}}}}
	if version >= VersionFsync {
		r.Health.Fsync = health.FsyncTime{Low: 2, High: 3}
	}
	return r
}

func sampleResponse(version byte) Response {
	return Response{Version: version, Health: sampleRequest(version).Health, Now: 3, Settings: 9, FreeSeriesBytes: new(int64(-1)),
		HistoryFull: true, Retention: &engine.RetentionReport{New: true}}
}

func TestVersions(t *testing.T) {
	for version, want := range map[byte]struct{ request, response string }{1: {requestV1, responseV1}, 2: {requestV2, responseV2}} {
		request, err := DecodeRequest([]byte(want.request))
		require.NoError(t, err)
		require.Equal(t, sampleRequest(version), request)
		require.Equal(t, want.request, string(request.Encode()))

		response, err := DecodeResponse([]byte(want.response))
		require.NoError(t, err)
		require.Equal(t, sampleResponse(version), response)
		b, err := response.Encode()
		require.NoError(t, err)
		require.Equal(t, want.response, string(b))
	}
}

func TestVersion1OmitsFsyncTime(t *testing.T) {
	request := sampleRequest(Version)
	request.Version = 1
	require.Equal(t, requestV1, string(request.Encode()))
}

func TestMalformedMessages(t *testing.T) {
	malformed := func(valid string) []string {
		texts := []string{valid + "\x00", "\x00" + valid[1:], "\x03" + valid[1:], `{"life":1}`}
		for i := range len(valid) {
			texts = append(texts, valid[:i])
		}
		return texts
	}
	for _, text := range slices.Concat(malformed(requestV1), malformed(requestV2)) {
		_, err := DecodeRequest([]byte(text))
		require.ErrorIs(t, err, rpc.ErrMessage, "%q", text)
	}
	for _, text := range slices.Concat(malformed(responseV1), malformed(responseV2)) {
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
		want := Request{Version: Version, Health: health.Report{Links: map[string]health.Link{}}}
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
	f.Add([]byte(requestV1))
	f.Add([]byte(responseV1))
	f.Add([]byte(requestV2))
	f.Add([]byte(responseV2))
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
	r := sampleResponse(Version)
	r.Retention = nil
	for b.Loop() {
		message, _ := r.Encode() // only the retention report can fail
		if _, err := DecodeResponse(message); err != nil {
			b.Fatal(err)
		}
	}
}

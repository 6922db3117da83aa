package otlp

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// shortAttributes are KeyValue messages with the key "k", and their values.
func shortAttributes() map[string]string {
	return map[string]string{
		"\x0a\x01k\x12\x03\x0a\x01v":    "v",
		"\x12\x03\x0a\x01v\x0a\x01k":    "v",
		"\x0a\x01k\x12\x03\x18\xc8\x01": "200",
		"\x12\x03\x18\xc8\x01\x0a\x01k": "200",
	}
}

func unlimitedDecoder() *decoder {
	return &decoder{meter: &meter{reserve: func(int64) error { return nil }}}
}

func TestUsualAttributesAreShort(t *testing.T) {
	for message, value := range shortAttributes() {
		got, ok := unlimitedDecoder().shortAttribute([]byte(message))
		require.True(t, ok, "%q must take the fast path", message)
		require.Equal(t, attribute{"k", value}, got, "attribute in %q", message)
	}
}

// FuzzShortAttribute compares the fast path with the general decoder.
func FuzzShortAttribute(f *testing.F) {
	for message := range shortAttributes() {
		f.Add([]byte(message))
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		if _, ok := unlimitedDecoder().shortAttribute(message); !ok {
			return
		}
		fast := unlimitedDecoder()
		fast.addAttribute(message)

		d := unlimitedDecoder()
		key, value := d.keyValue(message)
		require.Equal(t, []attribute{{key, d.format(value)}}, fast.attributes, "attribute in %q", message)
		require.NoError(t, d.err, "the fast path must not accept %q", message)
	})
}

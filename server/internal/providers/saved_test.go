package providers

import (
	"strings"
	"testing"
)

func FuzzDecodeSaved(f *testing.F) {
	f.Add(`{"job":"web","provider":0,"source":"a","labels":{"team":"shop"},"targets":[{"__address__":"a:80"}]}`)
	f.Fuzz(func(_ *testing.T, text string) {
		_, _ = decodeSaved(strings.NewReader(text))
	})
}

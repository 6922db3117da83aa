package auth

import (
	"encoding/base64"
	"slices"
	"testing"
)

// FuzzProvenMatches requires that proofs can be shortened, but that no match can be added or skipped.
func FuzzProvenMatches(f *testing.F) {
	key, signature := []byte("key"), []byte("signature")
	list := []mapping{{entry: entry{1}}, {entry: entry{2}}, {entry: entry{3}}, {entry: entry{4}}}
	signed := []entry{{1}, {2}, {4}}
	valid := proveMatches(key, signature, &matches{signed})
	proofs, err := base64.RawURLEncoding.DecodeString(valid)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(valid)
	f.Add(base64.RawURLEncoding.EncodeToString(proofs[proofSize:]))
	f.Add(valid + valid)
	f.Fuzz(func(t *testing.T, text string) {
		var got []entry
		if m := provenMatches(key, signature, signed[0], list, text); m != nil {
			got = m.entries
		}
		if len(got) > len(signed) || !slices.Equal(got, signed[:len(got)]) || text == valid && len(got) != len(signed) {
			t.Fatalf("the proofs %q give the matches %x, want a prefix of %x", text, got, signed)
		}
	})
}

package vfs

import (
	"encoding/json"
	"errors"
	"reflect"
	"testing"
)

// An object with a checksum decodes as before, and no bit flip changes its values undetected.
func TestChecksum(t *testing.T) {
	type object struct {
		A int               `json:"a"`
		B map[string]string `json:"b"`
	}
	want := object{7, map[string]string{"x": "}", "y": "\n"}}
	for _, indent := range []string{"", "  "} {
		b, err := json.MarshalIndent(&want, "", indent)
		if err != nil {
			t.Fatal(err)
		}
		if err := VerifyChecksum(b); err != nil {
			t.Errorf("without a checksum: %v", err)
		}
		summed := AddChecksum(append(b, '\n'))
		read := func(b []byte) (got object, err error) {
			if err := VerifyChecksum(b); err != nil {
				return got, err
			}
			return got, json.Unmarshal(b, &got)
		}
		if got, err := read(summed); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%s: %+v, %v", summed, got, err)
		}
		for i := range summed {
			for bit := range 8 {
				x := append([]byte(nil), summed...)
				x[i] ^= 1 << bit
				if got, err := read(x); err == nil && !reflect.DeepEqual(got, want) {
					t.Errorf("%s reads as %+v", x, got)
				}
			}
		}
		if err := VerifyChecksum(append(summed, ' ')); !errors.Is(err, ErrChecksum) {
			t.Errorf("with a trailing byte: %v", err)
		}
	}
}

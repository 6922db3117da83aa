//go:build !basic

package app

import (
	"testing"

	"github.com/pb33f/libopenapi"
	validator "github.com/pb33f/libopenapi-validator"
)

// TestOpenAPIIsValid checks the document of all features against the specification.
//
//tier:long
func TestOpenAPIIsValid(t *testing.T) {
	_, text := startFixture(t).request("GET", "/api/v1/openapi.yaml", "")
	doc, err := libopenapi.NewDocument([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	v, errs := validator.NewValidator(doc)
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	if ok, errs := v.ValidateDocument(); !ok {
		for _, e := range errs {
			t.Error(e)
			for _, s := range e.SchemaValidationErrors {
				t.Errorf("%+v", s)
			}
		}
	}
}

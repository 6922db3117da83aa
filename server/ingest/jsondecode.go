package ingest

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"strings"
)

// decodeJSON accepts the same input as json.Unmarshal, but stops at the first error. That function continues after an invalid
// element of a list, which costs time and memory that lineMemory does not account for.
func decodeJSON(text []byte, v any) error {
	return jsonv2.Unmarshal(text, v, json.DefaultOptionsV1(), json.ReportErrorsWithLegacySemantics(false))
}

// isSyntaxError reports whether decodeJSON has failed because the text is not JSON.
func isSyntaxError(err error) bool {
	_, ok := errors.AsType[*jsontext.SyntacticError](err)
	return ok
}

// explainDecodeError rewrites an error of decodeJSON without the names of Go types. The text was the value of a field that
// starts at an offset in its line.
func explainDecodeError(err error, field string, offset int) error {
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return fmt.Errorf("%w at byte %d", syntax.Err, int64(offset)+syntax.ByteOffset)
	}

	semantic, ok := errors.AsType[*jsonv2.SemanticError](err)
	if !ok {
		return err
	}
	if semantic.Err != nil && semantic.JSONValue == nil { // An UnmarshalJSON method has explained it.
		return semantic.Err
	}

	found := kindName(semantic.JSONKind)
	if semantic.JSONKind == jsontext.KindNumber && semantic.JSONValue != nil {
		found += " " + string(semantic.JSONValue)
	}
	return errUnexpected(found, field+strings.ReplaceAll(string(semantic.JSONPointer), "/", "."))
}

// errUnexpected describes a value of the wrong type at a path such as "timestamps.0".
func errUnexpected(found, path string) error {
	return fmt.Errorf("unexpected %.100s in %.100s", found, path)
}

// kindName returns the name of a JSON type.
func kindName(kind jsontext.Kind) string {
	switch kind {
	case jsontext.KindBeginObject:
		return "object"
	case jsontext.KindBeginArray:
		return "array"
	case jsontext.KindTrue, jsontext.KindFalse:
		return "bool"
	}
	return kind.String()
}

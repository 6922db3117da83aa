package api

import (
	"cmp"
	"context"
	_ "embed"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/prometheus/util/stats"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
)

// openAPIParts has the parameter descriptions and the handwritten schemas.
//
//go:embed openapi.yaml
var openAPIParts []byte

// object is a part of the document.
type object = map[string]any

// openAPI responds with the OpenAPI 3.1 document of the route table.
func (a *API) openAPI(_ context.Context, f *form) (*answer, error) {
	text, err := a.openAPIOnce()
	if err != nil {
		return nil, internal(err)
	}
	f.rc.SetBody(text)
	return &answer{kind: "application/yaml; charset=utf-8"}, nil
}

func (a *API) openAPIText() ([]byte, error) {
	var parts struct{ Parameters, Schemas object }
	if err := yaml.Unmarshal(openAPIParts, &parts); err != nil {
		return nil, err
	}
	parts.Schemas["QueryStats"] = schemaOf(stats.BuiltinStats{})
	parts.Schemas["QueryTrace"] = schemaOf(query.Trace{})
	for name, v := range a.opts.Schemas {
		parts.Schemas[name] = schemaOf(v)
	}
	paths := map[string]object{}
	for _, r := range Routes() {
		if r.Summary == "" {
			continue
		}
		if name, ok := r.spec.data.(ref); ok && parts.Schemas[string(name)] == nil {
			parts.Schemas[string(name)] = object{} // not in Options.Schemas
		}
		if paths[r.Path] == nil {
			paths[r.Path] = object{}
		}
		for _, method := range r.Methods {
			paths[r.Path][strings.ToLower(method)] = r.operation(method, parts.Parameters)
		}
	}
	var version string
	if a.opts.Version.Version != "" {
		version = a.opts.Version.Revision
	}
	return yaml.Marshal(&struct {
		OpenAPI    string            `yaml:"openapi"`
		Info       object            `yaml:"info"`
		Servers    []object          `yaml:"servers"`
		Security   []object          `yaml:"security"`
		Paths      map[string]object `yaml:"paths"`
		Components object            `yaml:"components"`
	}{
		"3.1.0", object{"title": "Strandline", "version": version, "description": "The Prometheus HTTP API and Strandline's extensions to it."},
		[]object{{"url": "../.."}}, // the root, relative to this document
		[]object{{}, {"basic": []string{}}, {"bearer": []string{}}},
		paths,
		object{"schemas": parts.Schemas, "securitySchemes": object{"basic": object{"type": "http", "scheme": "basic"}, "bearer": object{"type": "http", "scheme": "bearer"}}},
	})
}

var placeholder = regexp.MustCompile(`\{(\w+)\}`)

// operation describes one method of a route. known has the schema of each parameter.
func (r *Route) operation(method string, known object) object {
	id := strings.ReplaceAll(placeholder.ReplaceAllString("/"+strings.TrimPrefix(r.Path, Prefix), "$1"), "/", "_")
	op := object{"operationId": strings.ToLower(method) + id, "summary": r.Summary, "tags": []string{r.Section},
		"x-role": r.Role, "responses": r.responses()}
	var list []object
	for _, m := range placeholder.FindAllStringSubmatch(r.Path, -1) {
		list = append(list, object{"name": m[1], "in": "path", "required": true, "schema": object{"type": "string"}})
	}
	names, required := r.spec.parameters()
	if method == http.MethodPost && r.spec.body == "" && len(names) > 0 { // they can also be in the URL
		form := object{}
		for _, name := range names {
			form[name] = known[name]
		}
		schema := object{"type": "object", "properties": form}
		if len(required) > 0 {
			schema["required"] = required
		}
		op["requestBody"] = object{"content": object{"application/x-www-form-urlencoded": object{"schema": schema}}}
	} else {
		for _, name := range names {
			list = append(list, object{"name": name, "in": "query", "required": slices.Contains(required, name), "schema": known[name]})
		}
	}
	if r.spec.body != "" {
		op["requestBody"] = object{"required": true, "content": object{r.spec.body: object{}}}
	}
	if len(list) > 0 {
		op["parameters"] = list
	}
	return op
}

func (r *Route) responses() object {
	s := &r.spec
	failure := object{"description": "Error", "content": object{jsonType: object{"schema": schemaOf(ref("Error"))}, plainText: object{}}}
	if r.Role == auth.Write {
		failure = object{"description": "Error, in the format of the ingestion protocol"}
	}
	all := object{"default": failure}
	add := func(status int, content object) {
		response := object{"description": http.StatusText(status)}
		if s.orCSV {
			content[csvType] = object{}
		}
		if content != nil {
			response["content"] = content
		}
		all[strconv.Itoa(status)] = response
	}
	switch status := cmp.Or(s.status, http.StatusOK); {
	case status >= http.StatusBadRequest: // covered by default
	case s.data == nil && s.content == "":
		add(cmp.Or(s.status, http.StatusNoContent), nil)
	case s.data == nil:
		add(status, object{s.content: object{}})
	case s.content != "":
		add(status, object{s.content: object{"schema": schemaOf(s.data)}})
	default:
		add(status, object{jsonType: object{"schema": s.envelope()}})
	}
	if s.orNoContent {
		add(http.StatusNoContent, nil)
	}
	return all
}

// envelope returns the schema of a successful response in the format of Prometheus.
func (s *spec) envelope() object {
	properties := object{"status": object{"const": "success"}, "data": schemaOf(s.data), "warnings": schemaOf(ref("Strings")), "infos": schemaOf(ref("Strings"))}
	if names, _ := s.parameters(); slices.Contains(names, "trace") {
		properties["trace"] = schemaOf(ref("QueryTrace"))
	}
	return object{"type": "object", "required": []string{"status", "data"}, "properties": properties}
}

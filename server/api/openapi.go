package api

import (
	"cmp"
	"context"
	_ "embed"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/prometheus/util/stats"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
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

// definitions is the content of an openapi.yaml.
type definitions struct{ Parameters, Schemas object }

// definitionsOf returns the parameters that a route can use, and the schemas of its feature and of this package.
func definitionsOf(r *Route) (definitions, error) {
	var d definitions
	if err := yaml.Unmarshal(openAPIParts, &d); err != nil {
		return d, err
	}
	err := yaml.Unmarshal([]byte(r.Definitions), &d) // It adds to the maps.
	return d, err
}

// describeRoutes returns the operations by path and method, and the named schemas.
func describeRoutes(routes []Route) (paths map[string]object, schemas object, err error) {
	paths = map[string]object{}
	schemas = object{"QueryStats": schemaOf(stats.BuiltinStats{}), "QueryTrace": schemaOf(query.Trace{})}
	parsed := map[string]definitions{}
	for _, r := range routes {
		if r.Summary == "" {
			continue
		}
		d, ok := parsed[r.Definitions]
		if !ok {
			if d, err = definitionsOf(&r); err != nil {
				return nil, nil, err
			}
			parsed[r.Definitions] = d
			maps.Copy(schemas, d.Schemas)
		}
		if named, ok := r.Response.(Schema); ok && named.Value != nil {
			schemas[named.Name] = schemaOf(named.Value)
		} else if ok && schemas[named.Name] == nil {
			schemas[named.Name] = object{}
		}
		if paths[r.Path] == nil {
			paths[r.Path] = object{}
		}
		for _, method := range r.Methods {
			paths[r.Path][strings.ToLower(method)] = operation(&r, method, d.Parameters)
		}
	}
	return paths, schemas, nil
}

func (a *API) openAPIText() ([]byte, error) {
	routes := a.opts.Routes
	if routes == nil {
		routes = a.Routes()
	}
	paths, schemas, err := describeRoutes(routes)
	if err != nil {
		return nil, err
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
		object{"schemas": schemas, "securitySchemes": object{"basic": object{"type": "http", "scheme": "basic"}, "bearer": object{"type": "http", "scheme": "bearer"}}},
	})
}

var placeholder = regexp.MustCompile(`\{(\w+)\}`)

// operation describes one method of a route. known has the schema of each parameter.
func operation(r *Route, method string, known object) object {
	id := strings.ReplaceAll(placeholder.ReplaceAllString("/"+strings.TrimPrefix(r.Path, Prefix), "$1"), "/", "_")
	op := object{"operationId": strings.ToLower(method) + id, "summary": r.Summary, "tags": []string{r.Section},
		"x-role": r.Role, "responses": responses(r)}
	var list []object
	for _, m := range placeholder.FindAllStringSubmatch(r.Path, -1) {
		list = append(list, object{"name": m[1], "in": "path", "required": true, "schema": object{"type": "string"}})
	}
	names, required := r.Parameters()
	if method == http.MethodPost && r.Body == "" && len(names) > 0 { // they can also be in the URL
		form := object{}
		for _, name := range names {
			form[name] = parameterSchema(known, name)
		}
		schema := object{"type": "object", "properties": form}
		if len(required) > 0 {
			schema["required"] = required
		}
		op["requestBody"] = object{"content": object{"application/x-www-form-urlencoded": object{"schema": schema}}}
	} else {
		for _, name := range names {
			list = append(list, object{"name": name, "in": "query", "required": slices.Contains(required, name), "schema": parameterSchema(known, name)})
		}
	}
	if r.Body != "" {
		op["requestBody"] = object{"required": true, "content": object{r.Body: object{}}}
	}
	if len(list) > 0 {
		op["parameters"] = list
	}
	return op
}

// parameterSchema accepts any value for a parameter that has no definition.
func parameterSchema(known object, name string) any {
	if schema, ok := known[name]; ok {
		return schema
	}
	return object{}
}

func responses(r *Route) object {
	failure := object{"description": "Error", "content": object{routing.JSON: object{"schema": schemaOf(Schema{Name: "Error"})}, routing.PlainText: object{}}}
	if r.Role == auth.Write {
		failure = object{"description": "Error, in the format of the ingestion protocol"}
	}
	all := object{"default": failure}
	add := func(status int, content object) {
		response := object{"description": http.StatusText(status)}
		if r.OrCSV {
			content[csvType] = object{}
		}
		if content != nil {
			response["content"] = content
		}
		all[strconv.Itoa(status)] = response
	}
	switch status := cmp.Or(r.Status, http.StatusOK); {
	case status >= http.StatusBadRequest: // covered by default
	case r.Response == nil && r.Content == "":
		add(cmp.Or(r.Status, http.StatusNoContent), nil)
	case r.Response == nil:
		add(status, object{r.Content: object{}})
	case r.Content != "":
		add(status, object{r.Content: object{"schema": schemaOf(r.Response)}})
	default:
		add(status, object{routing.JSON: object{"schema": envelope(r)}})
	}
	if r.OrNoContent {
		add(http.StatusNoContent, nil)
	}
	return all
}

// envelope returns the schema of a successful response in the format of Prometheus.
func envelope(r *Route) object {
	properties := object{"status": object{"const": "success"}, "data": schemaOf(r.Response), "warnings": schemaOf(Schema{Name: "Strings"}), "infos": schemaOf(Schema{Name: "Strings"})}
	if names, _ := r.Parameters(); slices.Contains(names, "trace") {
		properties["trace"] = schemaOf(Schema{Name: "QueryTrace"})
	}
	return object{"type": "object", "required": []string{"status", "data"}, "properties": properties}
}

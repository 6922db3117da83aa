package migrate

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/rules"
)

// ruleDocument is a rule file, a PrometheusRule manifest or a list of manifests, as far as a comparison needs it.
type ruleDocument struct {
	Groups []struct {
		Name  string
		Rules []struct{ Record, Alert, Expr string }
	}
	Spec  *ruleDocument
	Items []ruleDocument
}

// ruleExpressions returns the expressions of a rule file, including those that are not PromQL, so that each is
// reported with its own result. The error describes any other reason why the server would reject the file.
func ruleExpressions(file string, data []byte, p parser.Parser) ([]expression, error) {
	var doc ruleDocument
	_ = yaml.Unmarshal(data, &doc) // rules.Parse reports the error
	_, err := rules.Parse(file, data, anyExpression{p}, rules.Defaults{})
	return doc.appendExpressions(nil, file), err
}

func (d *ruleDocument) appendExpressions(list []expression, file string) []expression {
	for _, g := range d.Groups {
		for _, r := range g.Rules {
			where := fmt.Sprintf("%s: group %s: %s", file, g.Name, cmp.Or(r.Record, r.Alert))
			list = append(list, expression{where, strings.TrimSpace(r.Expr)})
		}
	}
	if d.Spec != nil {
		list = d.Spec.appendExpressions(list, file)
	}
	for i := range d.Items {
		list = d.Items[i].appendExpressions(list, file)
	}
	return list
}

// anyExpression is a parser that returns a placeholder for every expression.
type anyExpression struct{ parser.Parser }

// ParseExpr implements parser.Parser.
func (p anyExpression) ParseExpr(string) (parser.Expr, error) { return p.Parser.ParseExpr("1") }

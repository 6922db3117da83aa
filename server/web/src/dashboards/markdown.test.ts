import { isValidElement, type ComponentChildren } from 'preact'
import { expect, test } from 'vitest'
import { Markdown } from './markdown'
import { markdownWith } from './variables'

/** Writes elements as tag(content) or tag[attribute](content). */
function outline(node: ComponentChildren): string {
  if (Array.isArray(node)) return node.map(outline).join('')
  if (!isValidElement(node)) return typeof node === 'string' ? node : ''
  const { children, href, id, start } = node.props as { children?: ComponentChildren, href?: string, id?: string, start?: number }
  const attribute = href ?? id ?? start
  return `${node.type as string}${attribute === undefined ? '' : `[${attribute}]`}(${outline(children)})`
}

const shown = (text: string): string => outline(Markdown({ text })).slice('div('.length, -1)

test.each([
  ['| a | b |', 'p(| a | b |)'],
  ['| a | b |\n|---|---|\n| 1 | `x\\|y` |', 'table(thead(tr(th(a)th(b)))tbody(tr(td(1)td(code(x|y)))))'],
  ['## The `up` metric\none\ntwo', 'h3[the-up-metric]( The code(up) metric)p(one\ntwo)'],
  ['- a\n  - **b**\n- c', 'ul(li(aul(li(strong(b))))li(c))'],
  ['1. a\n\n```\nx\n```\n\n2. b', 'ol[1](li(a))pre(code(x))ol[2](li(b))'],
  ['| | b |\n|---|---|\n| 1 | |', 'table(thead(tr(th()th(b)))tbody(tr(td(1)td())))'],
  ['rate(x[5m]) &amp; \\*', 'p(rate(x[5m]) &amp; *)'],
  ['```\n<b>\n```', 'pre(code(<b>))'],
  ['<img src=x onerror=alert(1)>', 'p(<img src=x onerror=alert(1)>)'],
  ['[runbook](https://example.com/a) and https://example.com/b', 'p(a[https://example.com/a](runbook) and a[https://example.com/b](https://example.com/b))'],
  ['<https://example.com> <!-- note -->', 'p(a[https://example.com](https://example.com) <!-- note -->)'],
  ['![graph](https://example.com/a.png)', 'p(a[https://example.com/a.png](graph))'],
  ['[x](javascript:alert(1)) [y](file:///etc) [z](ssh://host)', 'p(x y z)'],
  ['[a][Run Book], [run book][], [run book], x[5m]\n\n[run book]: https://example.com', 'p(a[https://example.com](a), a[https://example.com](run book), a[https://example.com](run book), x[5m])'],
  ['[a][b]\n\n[b]: javascript:alert(1)', 'p(a)'],
  ['- [critical]: page\n\n> [runbook]: https://example.com', 'ul(li(p([critical]: page)))blockquote(p([runbook]: https://example.com))'],
  ['node_cpu_seconds_total in rules.md', 'p(node_cpu_seconds_total in rules.md)'],
])('%s', (text, want) => {
  expect(shown(text)).toBe(want)
})

test('deeply nested text is shown', () => {
  expect(shown(`${'*a '.repeat(8000)}core${' a*'.repeat(8000)}`)).toContain('core')
}, 60_000)

test('text that would take seconds to parse is shown as it is', () => {
  const text = '[a]('.repeat(8000)
  expect(shown(text)).toBe(`pre(${text})`)
})

test.each([
  ['**$v** and `$v`', 'pkg.__init__', 'p(strong(pkg.__init__) and code(pkg.__init__))'],
  ['$v', '[sign in](https://example.com)', 'p([sign in](https://example.com))'],
  ['$v', 'https://example.com', 'p(https://example.com)'],
  ['$v', 'a\n\n# b $base', 'p(a\n\n# b $base)'],
  ['| ${v}x | $unknown |\n|---|---|', 'a|b', 'table(thead(tr(th(a|bx)th($unknown)))tbody())'],
  ['```\n$v\n```', '```', 'pre(code(```))'],
  ['[$v](https://example.com/?q=$v)', 'a b&c', 'p(a[https://example.com/?q=a%20b%26c](a b&c))'],
  ['https://example.com/$v', 'a/b', 'p(a[https://example.com/a%2Fb](https://example.com/a/b))'],
  ['[x](http://$v/metrics)', 'web-1:9100', 'p(a[http://web-1:9100/metrics](x))'],
  ['[x]($v)', 'https://example.com', 'p(a[https%3A%2F%2Fexample.com](x))'],
  ['[x]($base/$v)', 'a', 'p(a[https://wiki.example.com/a](x))'],
  ['[x]($v:alert(1))', 'javascript', 'p(x)'],
])('%s with the value %j', (template, value, want) => {
  const scope = new Map([['v', { values: [value], shown: [value] }], ['base', { values: ['https://wiki.example.com'], shown: ['wiki'], authored: true }]])
  expect(outline(Markdown(markdownWith(template, scope)))).toBe(`div(${want})`)
})

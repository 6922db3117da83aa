import { CompletionContext, insertCompletionText, type Completion, type CompletionResult } from '@codemirror/autocomplete'
import { ensureSyntaxTree } from '@codemirror/language'
import { HybridComplete } from '@prometheus-io/codemirror-promql/dist/esm/complete/hybrid'
import type { PrometheusClient } from '@prometheus-io/codemirror-promql/dist/esm/client'
import { EqlRegex, EqlSingle, Neq, NeqRegex } from '@prometheus-io/lezer-promql'
import { matcher } from './matchers'
import { exactIncrease } from './promql'
import type { Params, Server } from './server'

const most = '100' // names that are asked for and offered
const ownFunction: Completion = { label: exactIncrease, type: 'function', detail: 'function', info: 'Calculate the exact total of a counter in a range, without extrapolation' }
const operators = new Map([[EqlSingle, '='], [Neq, '!='], [EqlRegex, '=~'], [NeqRegex, '!~']])

/** Returns the context with underscores instead of the dots in the name at the cursor, so that the name parses. */
function withoutDots(context: CompletionContext): CompletionContext {
  const word = context.matchBefore(/[\w:.]+/)
  if (!word || !/^[a-z_].*\./i.test(word.text)) return context
  const { state } = context.state.update({ changes: { from: word.from, to: word.to, insert: word.text.replaceAll('.', '_') } })
  ensureSyntaxTree(state, state.doc.length, 200)
  return new CompletionContext(state.update({}).state, context.pos, context.explicit)
}

/** Inserts a quoted metric name as a selector, or into the braces that follow it. */
const insertSelector: NonNullable<Completion['apply']> = (view, { label }, from, to) => {
  const [brace = '', empty] = /^\s*\{(?=\s*(\})?)/.exec(view.state.sliceDoc(to)) ?? []
  view.dispatch(insertCompletionText(view.state, `{${JSON.stringify(label)}${brace === '' ? '}' : empty ? '' : ', '}`, from, to + brace.length))
}

/** Completes PromQL while the user types. It requests only the matching names from the server. */
export class Completer {
  constructor(private readonly server: Server, private readonly span: () => { start: number, end: number }, private readonly variables: () => readonly string[] = () => []) {}

  async promQL(context: CompletionContext): Promise<CompletionResult | null> {
    // A closing parenthesis often ends the query. If operators were suggested there, Enter would insert one instead of
    // running the query.
    if (!context.explicit && context.matchBefore(/\)$/)) return null
    // After a name or a group, a lone dollar sign is the anchor of a regular expression.
    const variable = context.matchBefore(/\$\{?\w*/)
    if (variable) return !context.explicit && context.matchBefore(/[\w)\]*+]\$$/) ? null : this.completeVariable(context, variable)
    const abort = new AbortController()
    context.addEventListener('abort', () => abort.abort())
    const typed = context.matchBefore(/["'`][^"'`\n]*$/)?.text.slice(1) ?? context.matchBefore(/[\w:.]*$/)?.text ?? ''
    const word = context.matchBefore(/[\w:.]*$/)?.text ?? ''
    let metrics = new Set<string>()
    let labels = new Set<string>()
    let variables: Completion[] = []
    const { start, end } = this.span()
    const search = async (what: 'metric_names' | 'label_names' | 'label_values', part: string, params: Params): Promise<string[]> => {
      const fits: Params = part === '' ? {} : { 'search[]': part, case_sensitive: 'false', sort_by: 'score' }
      const { results } = await this.server.search(what, { limit: most, start: String(start), end: String(end), ...fits, ...params }, abort.signal)
      return (results as { name?: string, value?: string }[]).map(r => r.name ?? r.value ?? '')
    }
    const client: PrometheusClient = {
      metricNames: async () => {
        const found = await search('metric_names', word, {})
        metrics = new Set(found)
        return found
      },
      labelNames: async metric => {
        labels = new Set(await search('label_names', '', metric ? { 'match[]': `{${matcher('__name__', '=', metric)}}` } : {}))
        return [...labels]
      },
      labelValues: (label, metric, matchers = []) => {
        variables = this.variables().filter(name => !name.startsWith('__')).map(name => ({ label: `$${name}`, type: 'variable', boost: name === label ? 1 : -1 }))
        const all = matchers.filter(m => m.name !== label && !/\$[\w{]/.test(m.value) && !m.matchesEmpty()).map(m => matcher(m.name, operators.get(m.type) ?? '=', m.value))
        if (metric) all.push(matcher('__name__', '=', metric))
        return search('label_values', typed, { label, ...all.length > 0 && { 'match[]': `{${all.join(',')}}` } })
      },
      metricMetadata: () => Promise.resolve({}), // that of one metric is asked for when it is looked at
      series: () => Promise.resolve([]),
      flags: () => Promise.resolve({}),
    }
    try {
      const result = await new HybridComplete(client).promQL(withoutDots(context))
      if (!result) return null
      const { from, to = context.pos } = result
      const [, open = '', close = ''] = metrics.size + labels.size === 0 ? [] : /^(["'`]).*?(\1?)$/s.exec(context.state.sliceDoc(from, to)) ?? []
      const options = result.options.map((o): Completion => {
        const isMetric = metrics.has(o.label)
        const option = isMetric ? { ...o, info: (c: Completion) => this.describe(c) } : o
        if (open !== '') return { ...option, apply: open === '"' ? JSON.stringify(o.label).slice(1, -1) : o.label }
        if (isMetric) return /^[a-z_:][\w:]*$/i.test(o.label) ? option : { ...option, apply: insertSelector }
        return labels.has(o.label) && !/^[a-z_]\w*$/i.test(o.label) ? { ...o, apply: JSON.stringify(o.label) } : o
      })
      if (options.some(o => o.type === 'function' && o.label === 'increase')) options.push(ownFunction)
      // Without validFor the next key asks again: what came is a part of all that there is.
      return { from: from + open.length, to: to - close.length, options: [...options, ...variables] }
    } catch {
      return null // the query itself will tell what is wrong
    }
  }

  /** Completes $name or ${name}. The editor may already have inserted the closing brace. */
  private completeVariable({ state, pos }: CompletionContext, { from, text }: { from: number, text: string }): CompletionResult {
    const braced = text.startsWith('${')
    const rest = /^\w*/.exec(state.sliceDoc(pos))?.[0].length ?? 0
    const suffix = braced && !/[:}]/.test(state.sliceDoc(pos + rest, pos + rest + 1)) ? '}' : ''
    const options = this.variables().map(name => braced ? { label: name, apply: name + suffix } : { label: `$${name}` })
    return { from: braced ? from + 2 : from, to: pos + rest, options: options.map(o => ({ ...o, type: 'variable' })) }
  }

  private async describe(c: Completion): Promise<Node | null> {
    const base = c.label.replace(/_(total|sum|count|bucket)$/, '')
    for (const metric of new Set([c.label, base])) {
      const all = await this.server.ask('metadata', { metric }).catch(() => ({})) as Record<string, { type: string, help: string }[]>
      const known = all[metric]?.[0]
      if (known) return document.createTextNode(`${known.type}: ${known.help}`)
    }
    return null
  }
}

import type { Completion, CompletionContext, CompletionResult } from '@codemirror/autocomplete'
import { newCompleteStrategy } from '@prometheus-io/codemirror-promql/dist/esm/complete'
import type { PrometheusClient } from '@prometheus-io/codemirror-promql/dist/esm/client'
import { EqlRegex, EqlSingle, Neq, NeqRegex } from '@prometheus-io/lezer-promql'
import { matcher } from './matchers'
import type { Params, Server } from './server'

const most = '100' // names that are asked for and offered
const operators = new Map([[EqlSingle, '='], [Neq, '!='], [EqlRegex, '=~'], [NeqRegex, '!~']])

/** Completes PromQL while the user types. It requests only the matching names from the server. */
export class Completer {
  constructor(private readonly server: Server, private readonly span: () => { start: number, end: number }) {}

  async promQL(context: CompletionContext): Promise<CompletionResult | null> {
    // A closing parenthesis often ends the query. If operators were suggested there, Enter would insert one instead of
    // running the query.
    if (!context.explicit && context.matchBefore(/\)$/)) return null
    const abort = new AbortController()
    context.addEventListener('abort', () => abort.abort())
    const typed = context.matchBefore(/["'`][^"'`\n]*$/)?.text.slice(1) ?? context.matchBefore(/[\w:.]*$/)?.text ?? ''
    const word = context.matchBefore(/[\w:.]*$/)?.text ?? ''
    let metrics = new Set<string>()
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
      labelNames: metric => search('label_names', '', metric ? { 'match[]': `{${matcher('__name__', '=', metric)}}` } : {}),
      labelValues: (label, metric, matchers = []) => {
        const all = matchers.filter(m => m.name !== label && !m.matchesEmpty()).map(m => matcher(m.name, operators.get(m.type) ?? '=', m.value))
        if (metric) all.push(matcher('__name__', '=', metric))
        return search('label_values', typed, { label, ...all.length > 0 && { 'match[]': `{${all.join(',')}}` } })
      },
      metricMetadata: () => Promise.resolve({}), // that of one metric is asked for when it is looked at
      series: () => Promise.resolve([]),
      flags: () => Promise.resolve({}),
    }
    try {
      const result = await newCompleteStrategy({ remote: client }).promQL(context)
      if (!result) return null
      // Without validFor the next key asks again: what came is a part of all that there is.
      return { from: result.from, ...result.to === undefined ? {} : { to: result.to }, options: result.options.map(o => metrics.has(o.label) ? { ...o, info: c => this.describe(c) } : o) }
    } catch {
      return null // the query itself will tell what is wrong
    }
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

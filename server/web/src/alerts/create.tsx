import type { ComponentType, JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { RuleFormProps } from './ruleform'

/** The button that turns a query in Explore into an alerting rule. Its form is loaded on demand. */
export function CreateAlert({ queries }: { queries: string[] }): JSX.Element {
  const [open, set] = useState<{ Form?: ComponentType<RuleFormProps>, error?: string }>({})
  const toggle = (): void => {
    if (open.Form) set({})
    else import('./ruleform').then(m => set({ Form: m.RuleForm }), () => set({ error: 'Failed to load the form. Reload the page.' }))
  }
  return <>
    <button class="quiet" aria-expanded={open.Form !== undefined} title="Create alert from this query" onClick={toggle}>Create alert</button>
    {open.error && <span class="error" role="alert">{open.error}</span>}
    {open.Form && <open.Form queries={queries.filter(q => q.trim() !== '')} done={() => set({})} />}
  </>
}

import type { Session } from '../session'
import { listDrafts } from '../unsaved'
import type { Draft } from './draft'
import { draftPrefix } from './formdraft'
import type { Target } from './saverule'
import { draftIdOf, nameOf } from './stored'
import type { WebhookInput } from './webhookinput'

/** What the rule editor starts from: a stored rule, or the query of a new alert, which can be empty. */
export type Source = Target | string

/** The contents of the rule editor. */
export interface RuleForm { source: Source, draft: Draft, webhook: WebhookInput }

/** Returns the key of a draft. Each query has its own, so that a draft never replaces the query that the user came from. */
export const ruleKey = (session: Session, source: Source): string =>
  draftPrefix(session, 'rule') + (typeof source === 'string' ? JSON.stringify(source) : draftIdOf(source.stored, source.rule))

/** Lists the unsaved rules of the tab. */
export function ruleDrafts(session: Session): { key: string, name: string, source: Source }[] {
  return listDrafts(draftPrefix(session, 'rule')).map(({ key, draft }) => {
    const { source, draft: { rule } } = draft as RuleForm
    return { key, source, name: nameOf(rule) || rule.expr || 'a new alert' }
  })
}

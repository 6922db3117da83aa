import { expect, test } from 'vitest'
import { noWebhookInput, webhookAfterSave, webhookProblem, withInput, withoutLost, type WebhookInput } from './webhookinput'

const reloaded = (input: WebhookInput): WebhookInput => JSON.parse(JSON.stringify(input)) as WebhookInput
const entered = withInput(withInput(noWebhookInput, { url: 'https://hook/T0KEN' }), { secret: 'S3CRET' })

test('a reloaded draft cannot be saved until each lost field is entered again or waived', () => {
  expect(JSON.stringify(entered)).not.toMatch(/T0KEN|S3CRET/)
  expect(webhookProblem(entered)).toBe('')
  expect(webhookProblem(reloaded(reloaded(entered)))).toContain('the webhook URL and the signing secret again')

  const withURL = withInput(reloaded(entered), { url: 'https://hook/T0KEN' })
  expect(webhookProblem(withURL)).toContain('Enter the signing secret again')
  expect(webhookProblem(withoutLost(withURL))).toBe('')
  expect(JSON.stringify(withoutLost(withURL))).not.toContain('T0KEN')
})

test('fields that the user has emptied are not lost', () => {
  expect(reloaded(withInput(withInput(entered, { url: '' }), { secret: '' }))).toEqual(noWebhookInput)
})

test('a save keeps the changes to the webhook that were made during it', () => {
  const saved = { id: '1', target: 'https://hook' }
  const sent = { stored: undefined, input: entered }
  const retyped = { stored: undefined, input: withInput(entered, { url: 'https://other' }) }
  expect(webhookAfterSave(sent, sent, saved)).toEqual({ stored: saved, input: noWebhookInput })
  expect(webhookAfterSave(retyped, sent, saved)).toEqual(retyped)
  expect(webhookAfterSave({ stored: undefined, input: noWebhookInput }, { stored: saved, input: noWebhookInput }, saved).stored).toBeUndefined()
})

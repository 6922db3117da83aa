import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { fakeStorage } from './fakestorage'
import { hasUnsavedWork, keepDraft, listDrafts, readDraft } from './unsaved'
import { browserData, claimUserData, followOtherTabs, forgetUserData, tabData, UserStorage } from './userdata'

const ann = { name: 'ann', userID: '1' }
const otherTab = (): UserStorage => new UserStorage(() => localStorage, true)

beforeEach(() => {
  vi.stubGlobal('localStorage', fakeStorage({ 'strandline': 'preferences', 'strandline /other/ owner': '{}', 'strandline-query-history': '["up"]' }))
  vi.stubGlobal('sessionStorage', fakeStorage())
  claimUserData(ann)
  keepDraft('rule a', { url: 'secret' })
  browserData.write('history', ['up'])
})

afterEach(() => {
  forgetUserData()
  vi.unstubAllGlobals()
})

test.each([ann, { name: 'ann' }])('the same user %j keeps the data', user => {
  expect(claimUserData(user)).toBe(false)
  expect(followOtherTabs()).toBe(false)
  expect([readDraft('rule a'), browserData.read('history')]).toEqual([{ url: 'secret' }, ['up']])
})

test.each([{ name: 'ann', userID: '2' }, { name: 'bob' }, { name: '' }])('another user %j gets none of the data', user => {
  expect(claimUserData(user)).toBe(true)
  expect([readDraft('rule a'), browserData.read('history')]).toEqual([null, null])
  expect(JSON.stringify([sessionStorage, localStorage])).not.toMatch(/secret|up/)
})

test('a new page reads nothing until its user is known', () => {
  const page = otherTab()
  expect(page.read('history')).toBeNull()
  page.claim(ann)
  expect(page.read('history')).toEqual(['up'])
})

test('signing out keeps only the preferences and the data of other servers, even after a late write', () => {
  forgetUserData()
  keepDraft('rule a', { url: 'secret' })
  expect(Object.keys(sessionStorage)).toEqual([])
  expect(Object.keys(localStorage)).toEqual(['strandline', 'strandline /other/ owner'])
})

test.each([() => otherTab().clear(), () => otherTab().claim({ name: 'bob' })])('a tab follows a change of the user in another one', change => {
  change()
  expect(followOtherTabs()).toBe(true)
  expect(tabData.keys()).toEqual([])
  expect(Object.keys(sessionStorage)).toEqual([])
})

test('only changed drafts are unsaved work, even if the storage is full', () => {
  keepDraft('rule a', { url: 'secret' }, false)
  expect(hasUnsavedWork()).toBe(false)

  vi.spyOn(sessionStorage, 'setItem').mockImplementation(() => { throw new Error('full') })
  keepDraft('rule b', { url: 'new' })
  expect(hasUnsavedWork()).toBe(true)
  expect(listDrafts('rule b')).toEqual([{ key: 'rule b', draft: { url: 'new' } }])
})

/** Returns a Storage for tests. As in a browser, its entries are its own properties. */
export function fakeStorage(initial: Record<string, string> = {}): Storage {
  const entries: Record<string, string> = Object.assign(Object.create({
    getItem: (key: string) => entries[key] ?? null,
    setItem: (key: string, value: string) => entries[key] = value,
    removeItem: (key: string) => Reflect.deleteProperty(entries, key),
  }) as object, initial)
  return entries as Storage
}

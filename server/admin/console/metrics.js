// Reads the page of metrics.

// Prometheus text -> Map from name to [{labels, value}].
export function parseMetrics(text) {
  const found = new Map();
  for (const line of text.split("\n")) {
    const match = /^([a-z_]+)(?:\{(.*)\})? (\S+)$/.exec(line);
    if (!match) continue;
    const labels = {};
    for (const [, name, value] of (match[2] || "").matchAll(/([a-z_]+)="([^"]*)"/g)) labels[name] = value;
    if (!found.has(match[1])) found.set(match[1], []);
    found.get(match[1]).push({ labels, value: Number(match[3]) });
  }
  return found;
}

export function total(metrics, name, wanted = {}) {
  let sum = 0;
  for (const { labels, value } of metrics.get(name) || []) {
    if (Object.entries(wanted).every(([k, v]) => labels[k] === v)) sum += value;
  }
  return sum;
}

// Upper bound -> count, of all series of a histogram that carry the labels.
export function buckets(metrics, name, wanted = {}) {
  const sums = new Map();
  for (const { labels, value } of metrics.get(name + "_bucket") || []) {
    if (!Object.entries(wanted).every(([k, v]) => labels[k] === v)) continue;
    const bound = labels.le === "+Inf" ? Infinity : Number(labels.le);
    sums.set(bound, (sums.get(bound) || 0) + value);
  }
  return sums;
}

export function quantile(now, before, q) {
  const bounds = [...now.keys()].sort((a, b) => a - b);
  const counts = bounds.map((b) => now.get(b) - (before.get(b) || 0));
  const all = counts[counts.length - 1] || 0;
  if (all <= 0) return null;
  const wanted = q * all;
  for (let i = 0; i < bounds.length; ++i) {
    if (counts[i] < wanted) continue;
    const low = i ? bounds[i - 1] : 0,
      below = i ? counts[i - 1] : 0;
    if (bounds[i] === Infinity) return low;
    return low + ((bounds[i] - low) * (wanted - below)) / Math.max(counts[i] - below, 1);
  }
  return null;
}

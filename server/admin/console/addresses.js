// Where a browser finds the console of another node.

const isWildcard = (host) => host === "0.0.0.0" || host === "[::]";
const isLoopback = (host) => host === "localhost" || host === "[::1]" || /^127(\.\d+){3}$/.test(host);

// The result is null unless the address is HOST:PORT.
function urlOf(address, protocol) {
  if (!/^[^/\\?#@\s]+:\d+$/.test(address)) return null;
  try {
    return new URL(`${protocol}//${address}/`);
  } catch {
    return null;
  }
}

// The URL has the scheme of the page. It is null if the node's address cannot lead there from this browser.
export function consoleUrl(node, page = location) {
  const url = urlOf(node.admin_addr, page.protocol);
  if (!url) return null;
  if (isWildcard(url.hostname)) {
    // The node listens on all its addresses. If its peers know it by a local one, it is on the machine of the page.
    const host = urlOf(node.peer_addr, page.protocol)?.hostname;
    url.hostname = !host || isWildcard(host) || isLoopback(host) ? page.hostname : host;
  }
  const isLocal = (host) => isLoopback(host) || isWildcard(host);
  if (isLoopback(url.hostname) && (!isLocal(page.hostname) || url.port === page.port)) return null;
  return url.host === page.host ? null : url;
}

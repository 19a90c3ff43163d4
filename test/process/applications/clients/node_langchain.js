// node_langchain.js PORT START: LangChain's vector store numbers its keys by num_docs. Each START adds 300 documents.
const assert = require('node:assert/strict');
const {createClient} = require(process.env.CAIRN_NODE_MODULES + '/redis4');
const {RedisVectorStore} = require(process.env.CAIRN_NODE_MODULES + '/@langchain/redis');

const [port, start] = process.argv.slice(2).map(Number);
const embed = (text) => [Math.cos(Number(text) / 200), Math.sin(Number(text) / 200)];
const embeddings = {embedDocuments: async (texts) => texts.map(embed), embedQuery: async (text) => embed(text)};

async function main() {
  const redisClient = await createClient({socket: {host: '127.0.0.1', port}}).connect();
  const store = new RedisVectorStore(embeddings, {redisClient, indexName: 'chain'});
  for (let first = 300 * (start - 1); first < 300 * start; first += 50) {
    await store.addDocuments(Array.from({length: 50}, (_, i) => ({pageContent: String(first + i), metadata: {}})));
  }
  assert.equal((await redisClient.keys('doc:chain:*')).length, 300 * start);
  assert.deepEqual((await store.similaritySearch('7', 1)).map((found) => found.pageContent), ['7']);
  await redisClient.quit();
  console.log('done');
}
main();

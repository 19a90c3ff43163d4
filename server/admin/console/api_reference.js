// The API page: the operations of the admin API, from its OpenAPI description.
import { access, askJson } from "./api.js";
import { $, holding, make, withCode } from "./page.js";
import { count } from "./text.js";

let description = null; // It is read once, because it changes only with the version of the node.

const nameOf = (schema) => schema.$ref?.split("/").at(-1);
const resolved = (schema) => (schema.$ref ? description.components.schemas[nameOf(schema)] : schema);
const prose = (text) => withCode(text ?? "");

function typeText(schema) {
  if (schema.$ref) return nameOf(schema);
  if (schema.anyOf) return schema.anyOf.map(typeText).join(" or ");
  if (schema.enum) return schema.enum.map(String).join(" | ");
  if (schema.type === "array" && schema.items) return "array of " + typeText(schema.items);
  return [schema.type ?? "any"].flat().join(" or ");
}

// Each of `rows` is [name, detail, description]. Without rows there is no heading either.
function section(heading, rows) {
  const entry = ([name, detail, text]) => [
    holding("dt", "", make("code", "", name), make("small", "", detail)),
    holding("dd", "", prose(text)),
  ];
  return rows.length ? [make("h3", "", heading), holding("dl", "", ...rows.flatMap(entry))] : [];
}

const fieldRow = (name, schema, required, text) => [name, typeText(schema) + (required ? ", required" : ""), text];

function fieldRows(schema) {
  const { properties = {}, required = [] } = resolved(schema.items ?? schema);
  return Object.entries(properties).map(([name, field]) =>
    fieldRow(name, field, required.includes(name), field.description ?? resolved(field).description),
  );
}

const jsonSchemaOf = (message) => message?.content?.["application/json"]?.schema;
const shellQuoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;

// The example has only the required parameters and fields, and never the user's real token.
function curlExample({ method, path, parameters, requestBody, security }) {
  const required = parameters.filter((parameter) => parameter.required),
    query = new URLSearchParams(required.filter((p) => p.in === "query").map((p) => [p.name, p.example])).toString(),
    target = path.replace(/\{(\w+)\}/g, (_, name) => required.find((p) => p.name === name).example);
  const words = ["curl", ...(method === "GET" ? [] : ["-X", method])];
  if (access.token && !security) words.push('-H "Authorization: Bearer $TOKEN"');
  words.push(shellQuoted(location.origin + target + (query && "?" + query)));
  if (requestBody?.required && jsonSchemaOf(requestBody)) {
    const { example, properties, required: names = [] } = resolved(jsonSchemaOf(requestBody));
    const body = example ?? Object.fromEntries(names.map((name) => [name, properties[name].example]));
    words.push("--json", shellQuoted(JSON.stringify(body)));
  } else if (requestBody?.required) {
    words.push("-H", shellQuoted("Content-Type: " + Object.keys(requestBody.content)[0]), "--data-binary @FILE");
  }
  return words.join(" ");
}

function operationDetails(operation) {
  const { parameters, requestBody, responses } = operation,
    body = requestBody?.required && jsonSchemaOf(requestBody),
    answer = jsonSchemaOf(Object.values(responses)[0]);
  const parameterRow = (p) => fieldRow(p.name, p.schema, p.required, p.description),
    statusRow = ([status, response]) => [status, "", response.description];
  return [
    make("pre", "", curlExample(operation)),
    ...section("Parameters", parameters.map(parameterRow)),
    ...section("Request body", body ? fieldRows(body) : []),
    ...(answer ? section("Response: " + typeText(answer), fieldRows(answer)) : []),
    ...section("Status codes", Object.entries(responses).map(statusRow)),
  ];
}

function operationElement(operation) {
  const { method, path, summary, "x-role": role } = operation,
    tone = { GET: "good", DELETE: "bad" }[method] ?? "warn";
  const line = holding(
    "summary",
    "",
    make("span", "tag " + tone, method),
    make("code", "", path),
    prose(summary),
    make("span", "count", role === "open" ? "no login" : role),
  );
  const element = holding("details", "operation", line);
  element.dataset.words = `${method} ${path} ${summary}`.toLowerCase();
  element.addEventListener("toggle", () => element.append(holding("div", "", ...operationDetails(operation))), {
    once: true,
  });
  return element;
}

function filterOperations() {
  const words = $("api-search").value.toLowerCase().split(/\s+/),
    all = [...$("operations").children];
  for (const element of all) element.hidden = !words.every((word) => element.dataset.words.includes(word));
  const shown = all.filter((element) => !element.hidden).length;
  $("n-operations").textContent = (shown < all.length ? shown + " of " : "") + count(all.length, "operation");
}

export async function showApiReference() {
  if (description) return;
  description = await askJson("/v1/openapi.json");
  const operations = Object.entries(description.paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => ({ ...operation, path, method: method.toUpperCase() })),
  );
  // The files of the console are of no use to programs.
  const isForPrograms = ({ path }) => /^\/(v1|livez|readyz|metrics)/.test(path);
  $("api-rules").replaceChildren(prose(description.info.description));
  $("operations").replaceChildren(...operations.filter(isForPrograms).map(operationElement));
  filterOperations();
}

$("api-search").addEventListener("input", filterOperations);

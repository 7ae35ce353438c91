-- Edits notes.py as a user would, and writes what Neovim has received into seen.json.

local is_recent = vim.fn.has("nvim-0.11") == 1

local function open()
  if is_recent then
    dofile("settings.lua")
    vim.cmd("edit notes.py")
  else -- Debian 12 has Neovim 0.7, which lacks the functions that the manual uses
    vim.cmd("edit notes.py")
    vim.lsp.buf_attach_client(0, vim.lsp.start_client({ cmd = { "bloomish", "lsp" } }))
  end
end

local function wait_for(read)
  local found
  assert(vim.wait(100000, function()
    found = read()
    return #found > 0
  end, 50), "the server sent nothing")
  table.sort(found)
  return found
end

local function request(method, params)
  params.textDocument = { uri = vim.uri_from_bufnr(0) }
  local _, response = next(vim.lsp.buf_request_sync(0, method, params, 100000))
  return response.result
end

local function diagnostics(severity)
  return wait_for(function()
    return vim.tbl_map(function(found)
      return (found.lnum + 1) .. " " .. (found.code or found.user_data.lsp.code)
    end, vim.diagnostic.get(0, { severity = severity }))
  end)
end

local function hints()
  local shown
  if is_recent then
    shown = vim.tbl_map(function(item) return item.inlay_hint end, vim.lsp.inlay_hint.get({ bufnr = 0 }))
  else
    local range = { start = { line = 0, character = 0 }, ["end"] = { line = 9, character = 0 } }
    shown = request("textDocument/inlayHint", { range = range })
  end
  return vim.tbl_map(function(hint) return (hint.position.line + 1) .. " " .. hint.label end, shown)
end

local function session()
  local seen = {}
  open()
  seen.errors = diagnostics(vim.diagnostic.severity.ERROR)

  vim.cmd("%s/nots/notes/")
  vim.cmd("write")
  seen.warnings = diagnostics(vim.diagnostic.severity.WARN)
  seen.later_errors = diagnostics(vim.diagnostic.severity.ERROR)
  seen.hints = wait_for(hints)
  seen.hover = request("textDocument/hover", { position = { line = 4, character = 5 } }).contents.value

  local typed = "    notes(user, "
  vim.fn.append(9, typed)
  local items = request("textDocument/completion", { position = { line = 9, character = #typed } })
  seen.completions = vim.tbl_map(function(item) return item.label end, items)
  vim.fn.writefile({ vim.fn.json_encode(seen) }, "seen.json")
end

local is_done, failure = pcall(session)
if not is_done then
  io.stderr:write(tostring(failure))
end
vim.cmd(is_done and "quitall!" or "cquit")

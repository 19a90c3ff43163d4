# Completion of cairnd for bash. `cairnd dump completion` prints it.
_cairnd() {
  local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]} command='' choices='' keys='' files='' one
  COMPREPLY=()
  for one in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    case "$command $one" in
      @NAMES@) command+=" $one" ;;
      *) break ;;
    esac
  done
  case "$command:$before" in
@CASES@
  esac
  if [[ -n $keys && $word == --* ]]; then
    choices+=" $("${COMP_WORDS[0]}" config keys 2>/dev/null | sed 's/^\([^ ]*\) .*/--\1=/')"
  fi
  if [[ -n $files && $word != -* ]]; then
    compopt -o filenames 2>/dev/null
    mapfile -t COMPREPLY < <(compgen -f -- "$word")
    return
  fi
  mapfile -t COMPREPLY < <(compgen -W "$choices" -- "$word")
  if [[ ${#COMPREPLY[@]} -eq 1 && ${COMPREPLY[0]} == *= ]]; then
    compopt -o nospace 2>/dev/null
  fi
}
complete -F _cairnd cairnd

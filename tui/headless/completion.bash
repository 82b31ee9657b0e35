# Bash completion for dnet-tui:  source <(dnet-tui completion bash)
_dnet_tui() {
  local line=${COMP_LINE:0:COMP_POINT} word
  # Bash replaces only what follows the last = or : of a word.
  local ahead=${line##*[[:space:]]}
  ahead=${ahead%"$2"}
  COMPREPLY=()
  while IFS=$'\t' read -r word _; do
    case $word in
      :paths) compopt -o default; return ;;
      *[=:,]) compopt -o nospace ;;
    esac
    COMPREPLY+=("${word#"$ahead"}")
  done < <(printf '%s\n' "$line" | "${1/#\~\//$HOME/}" completion --line 2>/dev/null)
}
complete -F _dnet_tui dnet-tui

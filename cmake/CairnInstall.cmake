# What `cmake --install` and the Debian package put where. scripts/package makes the package.
if(NOT TARGET cairnd)
  return()
endif()

install(TARGETS cairnd RUNTIME DESTINATION bin)
install(PROGRAMS deploy/make-secrets DESTINATION sbin RENAME cairn-make-secrets)
# The program prints its manual page and its completions.
set(pages ${CMAKE_BINARY_DIR}/pages)
file(MAKE_DIRECTORY ${pages})
foreach(page "cairnd.8;manual" "cairnd;completion;bash" "_cairnd;completion;zsh")
  list(POP_FRONT page file)
  list(JOIN page " " words)
  install(CODE "execute_process(COMMAND \"$<TARGET_FILE:cairnd>\" dump ${words} OUTPUT_FILE \"${pages}/${file}\"
    COMMAND_ERROR_IS_FATAL ANY)")
endforeach()
install(FILES ${pages}/cairnd.8 deploy/man/cairn-make-secrets.8 DESTINATION share/man/man8)
install(FILES ${pages}/cairnd DESTINATION share/bash-completion/completions)
install(FILES ${pages}/_cairnd DESTINATION share/zsh/vendor-completions)
install(FILES deploy/prometheus.yaml deploy/prometheus-alerts.yaml deploy/grafana-dashboard.json deploy/sysctl.conf
  deploy/systemd/cairn-instance.yaml DESTINATION share/cairn)
install(DIRECTORY docs/ DESTINATION share/doc/cairn)
install(FILES deploy/package/copyright DESTINATION share/doc/cairn)
# The libraries that are linked into cairnd bring their licences along, as Debian has recorded them. Those texts refer to
# the common licences. deploy/package/copyright has the libraries that consist of headers.
if(CAIRN_PORTABLE)
  set(place DESTINATION share/doc/cairn/licenses COMPONENT licenses)
  foreach(package ${CAIRN_STATIC_PACKAGES})
    install(FILES /usr/share/doc/${package}/copyright RENAME ${package}.txt ${place})
  endforeach()
  # The compiler is not Debian's, but its library has the same licence.
  install(FILES /usr/share/doc/gcc-12-base/copyright RENAME libstdc++.txt ${place})
  foreach(license Apache-2.0 GPL-2 GPL-3 LGPL-2.1)
    install(FILES /usr/share/common-licenses/${license} RENAME ${license}.txt ${place})
  endforeach()
else()  # Lua is linked in anyway.
  install(FILES /usr/share/doc/liblua5.1-0-dev/copyright RENAME liblua5.1-0-dev.txt OPTIONAL
    DESTINATION share/doc/cairn/licenses COMPONENT licenses)
endif()
install(CODE "set(CAIRN_SERVICE_FILES \"${CMAKE_SOURCE_DIR}/deploy/systemd\")")
install(SCRIPT cmake/InstallService.cmake)

set(control ${CMAKE_SOURCE_DIR}/deploy/package)
set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME cairn)
set(CPACK_PACKAGE_CONTACT "Cairn <cairn@localhost>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "Clustered database with the Redis protocol")
set(CPACK_PACKAGE_DESCRIPTION_FILE ${control}/description)
set(CPACK_SET_DESTDIR ON)  # some files have absolute places
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS
  OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
set(CPACK_STRIP_FILES ON)
set(CPACK_PRE_BUILD_SCRIPTS ${CMAKE_SOURCE_DIR}/cmake/CompressManuals.cmake)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION database)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)  # the libraries, as the binary names them
set(CPACK_DEBIAN_PACKAGE_DEPENDS "adduser, libcurl4")  # a node loads the latter when it first needs S3
set(CPACK_DEBIAN_PACKAGE_SUGGESTS redis-tools)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${control}/conffiles ${control}/postinst ${control}/prerm ${control}/postrm)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
include(CPack)

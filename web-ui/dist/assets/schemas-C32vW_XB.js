var e=/^([^=]+)=(.+):(\d{1,9}|latest)$/;function t(e=[]){return e.map(({name:e,subject:t,version:n})=>`${e} = ${t}:${n}`).join(`
`)}function n(t){let n=[];for(let r of t.split(`
`).filter(e=>e.trim()!==``)){let[,t,i,a]=e.exec(r.trim())??[];if(t===void 0||i===void 0)return null;n.push({name:t.trim(),subject:i.trim(),version:a===`latest`?-1:Number(a)})}return n}export{t as n,n as t};